// A server with the defects that its arguments name.
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static volatile int total = INT_MAX, *volatile entry;

static void *count(void *unused) { total = 1; return unused; }
static int pay(void) { return total + 1; }
static int tip(void) { return total + 1; }
static int look_up(void) { return *entry; }

int main(int argc, char **argv) {
    puts("serving");
    fflush(stdout);
    sleep(1);
    // The defects show only in the first start.
    for (int n = access("started", F_OK) ? 1 : argc; n < argc; n++) {
        fclose(fopen("started", "w"));
        if (!strcmp(argv[n], "overflow")) printf("%d %d\n", pay(), tip());
        if (!strcmp(argv[n], "null")) look_up();
        if (!strcmp(argv[n], "quote")) fputs(getenv("VALUE"), stderr);
        if (!strcmp(argv[n], "race")) {
            pthread_t threads[2];
            for (int k = 0; k < 2; k++) pthread_create(threads + k, 0, count, 0);
            for (int k = 0; k < 2; k++) pthread_join(threads[k], 0);
        }
        if (!strcmp(argv[n], "exit")) return 0;
    }
    pause();
}
