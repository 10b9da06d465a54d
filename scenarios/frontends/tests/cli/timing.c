// Programs whose results depend on how time passes. The first letter of the argument selects one.
#include <pthread.h>
#include <semaphore.h>
#include <time.h>
#include <unistd.h>

static sem_t asked, answered;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void *serve(void *unused) {
    for (;;) sem_wait(&asked), sem_post(&answered);
}

int main(int unused, char **arguments) {
    pthread_t thread;
    int rounds = 0;
    pthread_create(&thread, 0, serve, 0);
    // Busy threads that nap as the scheduler of Go does. Unthrottled, they make over 100,000 rounds.
    if (arguments[1][0] == 'b') {
        for (double end = now() + 10; now() < end; rounds++) sem_post(&asked), sem_wait(&answered), usleep(20);
        return rounds > 50000;
    }
    // One timer after many other places at which a thread can stall.
    for (; rounds < 100; rounds++) sem_post(&asked), sem_wait(&answered);
    double start = now();
    usleep(1000);
    return now() > start + 0.05;
}
