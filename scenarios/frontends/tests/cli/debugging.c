// A server with three threads. After a restart, one of them spoils `limit`, which another notices much later.
#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static int limit = 10, has_restarted, rounds[2];
static volatile int may_begin;
static double ratio;

static double half(int number) { return number / 2.0; }

static void adjust(int round) {
    for (int part = 0; part < 3; part++) {
        if (limit > 0) limit = 10 + part;
        if (has_restarted && round == 5 && part == 1)
            limit = -7; // planted
    }
    ratio = half(round);
}

static void *work(void *counter) {
    while (!may_begin) {}
    for (int *round = counter;; ++*round) {
        if (round == rounds) adjust(*round);
        usleep(100000);
    }
}

int main(void) {
    has_restarted = open("started", O_CREAT | O_EXCL, 0644) < 0;
    pthread_t thread;
    for (int index = 0; index < 2; index++) pthread_create(&thread, 0, work, rounds + index);
    usleep(100);
    may_begin = 1;
    fputs("serving\n", stderr);
    for (;;) {
        sleep(1);
        assert(limit > 0);
    }
}
