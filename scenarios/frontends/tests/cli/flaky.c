// Small flaky programs. The first letter of the argument selects one.
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int count, kind;
static pthread_mutex_t locks[2];

static void *work(void *is_main) {
    for (int i = 0; i < 1000; i++) {
        if (kind == 'p') __asm__ volatile("incl %0" : "+m"(count));
        if (kind == 'a') __asm__ volatile("lock incl %0" : "+m"(count));
    }
    if (kind == 'd') {
        pthread_mutex_lock(&locks[!is_main]);
        pthread_mutex_lock(&locks[!!is_main]);
        pthread_mutex_unlock(&locks[0]), pthread_mutex_unlock(&locks[1]);
    }
    return 0;
}

// Code that the program makes writable must be as it was before the second thread.
static int has_changed(const char *before) {
    mprotect((void *)((long)work & -4096), 8192, PROT_READ | PROT_WRITE | PROT_EXEC);
    return memcmp(before, work, 200) != 0;
}

int main(int unused, char **arguments) {
    struct timespec start, end;
    char code[200];
    pthread_t thread;
    kind = arguments[1][0];
    memcpy(code, work, sizeof code);
    clock_gettime(CLOCK_REALTIME, &start);
    pthread_create(&thread, 0, work, 0);
    work(&thread);
    pthread_join(thread, 0);
    usleep(5000);
    clock_gettime(CLOCK_REALTIME, &end);
    if (kind == 's') return (end.tv_sec - start.tv_sec) * 1e3 + (end.tv_nsec - start.tv_nsec) / 1e6 > 200;
    if (kind == 'm') return start.tv_sec / 86400 != end.tv_sec / 86400;
    return kind != 'd' && (count != 2000 || has_changed(code));
}
