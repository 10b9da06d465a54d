// A worker spins for items, which it counts in memory. So its registers are the same in every round.
#include <pthread.h>
#include <time.h>
#include <unistd.h>

static volatile long given, taken, is_done;

static void *work(void *unused) {
    while (!is_done)
        if (taken < given) taken++;
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    time_t start = time(NULL);
    for (int batch = 0; batch < 5; batch++) {
        usleep(300);
        given += 10000;
        while (taken < given) usleep(100);
    }
    is_done = 1;
    pthread_join(worker, NULL);
    // A pause for each item would take minutes.
    return time(NULL) - start > 5;
}
