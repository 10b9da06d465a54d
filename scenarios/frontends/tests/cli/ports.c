// Finds a free port as tests do, binds it again, and leaves a connection to it in TIME-WAIT.
#include <netinet/in.h>
#include <unistd.h>

int main(void) {
    for (int round = 0; round < 400; round++) {
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
        struct sockaddr *name = (struct sockaddr *)&address;
        socklen_t length = sizeof address;
        int probe = socket(AF_INET, SOCK_STREAM, 0);
        int server = socket(AF_INET, SOCK_STREAM, 0);
        int client = socket(AF_INET, SOCK_STREAM, 0);
        if (bind(probe, name, length) || getsockname(probe, name, &length) || close(probe)) return 1;
        if (bind(server, name, length)) return 2;
        if (listen(server, 1) || connect(client, name, length) || close(accept(server, 0, 0))) return 3;
        close(client), close(server);
    }
}
