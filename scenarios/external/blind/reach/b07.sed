/^static void apply(/,/^}/s/pthread_mutex_unlock(&lock);/& usleep(10000);/
