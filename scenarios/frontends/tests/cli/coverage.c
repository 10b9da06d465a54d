// A threaded server that never exits. It prints its memory use and its lost updates, which coverage must not change.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static volatile long total;

static void *count(void *unused) {
    for (int n = 0; n < 50; n++) total += n;
    return unused;
}

static void left(void) { puts("left"); }
static void right(void) { puts("right"); }
static void in_child(void) { exit(0); }

static void compact(void) {
    puts("one");
    puts("two");
}

int main(int argc, char **argv) {
    if (!fork()) in_child();
    if (argc > 2) compact();
    if (strcmp(argv[1], "left")) right(); else left();
    for (;;) {
        pthread_t threads[2];
        for (int k = 0; k < 2; k++) pthread_create(threads + k, 0, count, 0);
        for (int k = 0; k < 2; k++) pthread_join(threads[k], 0);
        char sizes[99];
        FILE *file = fopen("/proc/self/statm", "r");
        fprintf(stderr, "serving %ld %s", total, fgets(sizes, sizeof sizes, file));
        fclose(file);
        usleep(300000 + total + atoi(strchr(sizes, ' ')));
    }
}
