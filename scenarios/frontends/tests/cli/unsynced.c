// Saves its state without a sync, and fails in the way that its argument names if a restart finds it empty.
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void verify(const char *how, int file) {
    char state[8];
    if (read(file, state, sizeof state) > 0) return;
    if (!strcmp(how, "crash")) *(volatile int *)0 = 1;
    int out = strcmp(how, "file") ? 2 : open(getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), O_WRONLY);
    dprintf(out, "{\"antithesis_assert\":{\"assert_type\":\"always\",\"message\":\"it is whole\",\"condition\":false}}\n");
    abort();
}

int main(int argc, char **argv) {
    dprintf(2, "{\"antithesis_setup\":{\"status\":\"complete\"}}\n");
    int file = open("state", O_RDONLY);
    if (file >= 0) {
        verify(argv[1], file);
    } else {
        sleep(1);
        dprintf(creat("unread", 0644), "noise");
        dprintf(creat("next", 0644), "value");
        rename("next", "state");
        fsync(open(".", O_RDONLY));
        dprintf(2, "saved the state\n");
    }
    pause();
}
