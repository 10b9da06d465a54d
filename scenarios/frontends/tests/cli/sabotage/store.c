// A small store for the sabotage matrix. It is correct unless SABOTAGE names a way to break it, or two as A+B.
//
// The state is a list of (key, value) entries, which each WORKLOAD reads in its own way. The first
// node keeps it on disk, and the other nodes forward their requests to that node.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { MAX_ENTRIES = 4096, MAX_LINE = 16384, PORT = 7000, ACCOUNTS = 5, BALANCE = 20 };

static struct entry { long key, value; } entries[MAX_ENTRIES];
static int count, has_restarted, is_primary, is_maelstrom;
static time_t started_at, disk_failed_at;
static const char *workload, *sabotage;
static char request[MAX_LINE], answer[MAX_LINE];

#define say(...) sprintf(answer + strlen(answer), __VA_ARGS__)

static int broken(const char *way) {
    size_t first = strcspn(sabotage, "+");
    return (first == strlen(way) && !strncmp(sabotage, way, first)) || (sabotage[first] && !strcmp(sabotage + first + 1, way));
}
static int broken_after_restart(const char *way) { return has_restarted && broken(way); }
static int workload_has(const char *word) { return strstr(workload, word) != NULL; }
static void die(const char *what) { perror(what); exit(1); }
static void exit_0(int signal) { _exit(0); }
static void exit_101(int signal) { _exit(101); }

// Returns the JSON text after "name": in the request, or "" if there is no such field.
static char *field(const char *name) {
    char pattern[40];
    sprintf(pattern, "\"%s\":", name);
    char *at = strstr(request, pattern);
    return at ? at + strlen(pattern) : "";
}

static long number(const char *name) { return atol(field(name) + (*field(name) == '"')); }

// Returns the content of a string field. The next call overwrites it.
static char *text(const char *name) {
    static char content[100];
    content[0] = 0;
    sscanf(field(name), "\"%99[^\"]", content);
    return content;
}

static int is_op(const char *name) { return !strcmp(text(is_maelstrom ? "type" : "op"), name); }

// The ways of the store to go on after a failed write. Without one of them it exits.
static int survives_disk_errors(void) { return strstr(sabotage, "after-disk-error") != NULL; }

static int save(void) {
    FILE *file = fopen("state.new", "w");
    int folder = open(".", O_RDONLY);
    int is_saved = file && fwrite(entries, sizeof *entries, count, file) == count && !fflush(file) &&
                   !fsync(fileno(file)) && !rename("state.new", "state") && !fsync(folder);
    if (!is_saved && !survives_disk_errors()) die("cannot save the state");
    if (!is_saved && broken("segfaults-after-disk-error")) *(volatile int *)NULL = 0;
    if (!is_saved && broken("aborts-after-disk-error")) abort();
    while (!is_saved && broken("hangs-after-disk-error")) pause();
    if (!is_saved) disk_failed_at = time(NULL);
    if (file) fclose(file);
    close(folder);
    return is_saved;
}

static void start(void) {
    FILE *file = fopen("state", "r");
    if (!file && errno != ENOENT) die("cannot open the state");
    has_restarted = file != NULL;
    started_at = time(NULL);
    if (file) count = fread(entries, sizeof *entries, MAX_ENTRIES, file);
    if (file && ferror(file) && broken("ignores-read-errors")) file = NULL;
    if (file && ferror(file)) die("cannot read the state");
    // The first entry is a header. It is all that a forwarding node stores.
    if (!file) entries[count++] = (struct entry){-1, -1};
    if (count == 0 || entries[0].key != -1 || entries[0].value != -1) die("the state is damaged");
    if (broken("forgets-all")) count = 1;
    if (broken("forgets-recent")) count -= count / 2;
    if (broken("forgets-old")) {
        int lost = (count - 1) * 3 / 4;
        count -= lost;
        memmove(entries + 1, entries + 1 + lost, (count - 1) * sizeof *entries);
    }
    for (int i = 1; i < count && broken("corrupts-values"); i++) entries[i].value += 100000;
    save();

    if (broken("never-starts") || broken_after_restart("crash-loops")) exit(1);
    if (broken("exits-at-once") || broken_after_restart("exits-after-restart")) exit(0);
    while (broken_after_restart("hangs-after-restart")) pause();
    signal(SIGTERM, broken("panics-at-shutdown") ? exit_101 : exit_0);
    if (broken("exits-quietly")) signal(SIGALRM, exit_0), alarm(2);
    if (broken("crash-loops-slowly")) signal(SIGALRM, exit_101), alarm(6);
    if (broken_after_restart("exits-every-45-seconds")) signal(SIGALRM, exit_101), alarm(45);
    if (broken("segfaults-once") && !has_restarted) *(volatile int *)NULL = 0;
}

static int has_key(int i, long key) { return entries[i].key == key || broken("ignores-keys"); }

static void add(long key, long value) {
    static int writes;
    if (!(broken("drops-writes") && ++writes % 3 == 0)) entries[count++] = (struct entry){key, value};
}

static struct entry *latest(long key) {
    for (int i = count - 1; i > 0; i--)
        if (has_key(i, key)) return &entries[i];
    return NULL;
}

static long sum(long key) {
    long total = 0;
    for (int i = 1; i < count; i++) total += has_key(i, key) ? entries[i].value : 0;
    return total;
}

static long length(long key) {
    long total = 0;
    for (int i = 1; i < count; i++) total += has_key(i, key);
    return total;
}

// Ends a JSON list or object whose items are each followed by a comma.
static void close_with(const char *bracket) {
    if (answer[strlen(answer) - 1] == ',') answer[strlen(answer) - 1] = 0;
    say("%s", bracket);
}

static void say_value(long key) {
    if (workload_has("counter")) {
        say("%ld", sum(key));
    } else if (workload_has("bank")) {
        say("{");
        for (int account = 0; account < ACCOUNTS; account++) say("\"%d\":%ld,", account, BALANCE + sum(account));
        close_with("}");
    } else if (workload_has("register") || workload_has("kv")) {
        latest(key) ? say("%ld", latest(key)->value) : say("null");
    } else {
        say("[");
        for (int i = 1; i < count; i++)
            if (has_key(i, key)) say("%ld,", entries[i].value);
        close_with("]");
    }
}

static void transact(void) {
    char verb[10];
    long key, value;
    say("\"txn\":[");
    for (char *step = field("txn"); (step = strstr(step + 1, "[\""));) {
        int writes = sscanf(step, "[\"%9[a-z]\",%ld,%ld", verb, &key, &value) == 3;
        say("[\"%s\",%ld,", verb, key);
        if (writes) add(key, value), say("%ld", value);
        else say_value(key);
        say("],");
    }
    close_with("]");
}

static void say_log(long key, long from) {
    say("[");
    for (long i = 1, offset = 0; i < count; i++)
        if (has_key(i, key) && offset++ >= from) say("[%ld,%ld],", offset - 1, entries[i].value);
    close_with("]");
}

static void poll_logs(void) {
    long key, from;
    int used;
    say("\"msgs\":{");
    for (char *at = field("offsets"); sscanf(at, "%*[{,]\"%ld\":%ld%n", &key, &from, &used) == 2; at += used) {
        say("\"%ld\":", key);
        say_log(key, from);
        say(",");
    }
    close_with("}");
}

static int only_reads(void) {
    if (is_op("txn")) return !strstr(request, "[\"w\"") && !strstr(request, "[\"append\"");
    return is_op("read") || is_op("get") || is_op("drain") || is_op("poll") || is_op("echo");
}

static int is_usurper(void) { return !is_primary && broken_after_restart("usurps") && !only_reads(); }

static int is_forwarded(void) { return !is_primary && !is_usurper() && !(broken("stale-replica") && only_reads()); }

static int is_silent(void) { return broken("never-answers") || broken_after_restart("silent-after-restart"); }

// Returns whether a write meets a partial outage, or a correct refusal that looks like one.
static int is_turned_away(void) {
    long key = !is_op("transfer") ? number("key") : number("from") == 2 ? 2 : number("to");
    static int requests;
    static time_t answered_at;
    long uptime = time(NULL) - started_at;
    // After its restart, the store fails completely from the uptime FAILS_AFTER on.
    if (has_restarted && getenv("FAILS_AFTER") && uptime >= atol(getenv("FAILS_AFTER"))) return 1;
    if (broken_after_restart("every-fourth")) return ++requests % 4 == 0;
    if (broken_after_restart("forgets-late") && uptime >= 40) count = 1;
    if (broken("wedges-in-a-pause-after-disk-error") && answered_at && time(NULL) >= answered_at + 4) return 1;
    answered_at = time(NULL);
    if (broken_after_restart("flaps")) return uptime % 60 >= 30;
    if (only_reads() || is_usurper()) return 0;
    if (broken("half-set-up")) return !access("half", F_OK);
    if (disk_failed_at && broken("refuses-after-disk-error")) return 1;
    if (disk_failed_at && time(NULL) < disk_failed_at + 8 && !broken("wedges-in-a-pause-after-disk-error")) return 1;
    if (disk_failed_at && broken("forgets-after-disk-error")) count = 1;
    disk_failed_at = 0;
    if (broken("write-once-key")) return is_primary && key == 2 && latest(key);
    if (broken("read-only-followers")) return !is_primary;
    if (broken("removed-member")) return !access("removed", F_OK);
    // The role moves in the fifth second. A forwarded request begins with a space.
    if (broken("former-leader")) return request[0] != ' ' && is_primary != (time(NULL) % 3600 < 5);
    if (is_primary) return broken_after_restart("one-key") ? key == 2 : broken_after_restart("one-shard") && key % 2 == 0;
    return broken_after_restart("one-server");
}

// Performs the request and appends the fields of its answer. Returns Maelstrom's error code, or 0.
static int perform(void) {
    long key = number("key");
    int before = count;
    if (only_reads() ? broken("refuses-reads") : broken("refuses-writes") || broken_after_restart("read-only-after-restart"))
        return 11;
    if (is_op("txn")) {
        transact();
    } else if (is_op("poll")) {
        if (is_maelstrom) poll_logs();
        else say("\"output\":"), say_log(key, number("offset"));
    } else if (is_op("commit_offsets") || is_op("list_committed_offsets")) {
        if (*field("keys")) say("\"offsets\":{}");
    } else if (is_op("echo")) {
        say("\"%s\":\"%s\"", is_maelstrom ? "echo" : "output", text(is_maelstrom ? "echo" : "value"));
    } else if (only_reads()) {
        if (is_maelstrom && workload_has("kv") && !latest(key)) return 20;
        say("\"%s\":", !is_maelstrom ? "output" : workload_has("broadcast") ? "messages" : "value");
        say_value(key);
        if (is_op("drain")) count = 1;
    } else if (is_op("cas")) {
        int is_equal = latest(key) && latest(key)->value == number("from");
        if (is_maelstrom && !is_equal) return latest(key) ? 22 : 20;
        if (is_equal) add(key, number(is_maelstrom ? "to" : "value"));
        if (!is_maelstrom) say("\"ok\":%s", is_equal ? "true" : "false");
    } else if (is_op("transfer")) {
        int is_covered = BALANCE + sum(number("from")) >= number("amount");
        if (is_covered) add(number("from"), -number("amount")), add(number("to"), number("amount"));
        say("\"ok\":%s", is_covered ? "true" : "false");
    } else {
        if (is_op("generate")) say("\"%s\":%d", is_maelstrom ? "id" : "output", count);
        if (is_op("send")) say("\"%s\":%ld", is_maelstrom ? "offset" : "output", length(key));
        add(key, number("value") + number("element") + number("delta") + number("message") + number("msg"));
    }
    if (is_usurper()) usleep(300000);
    if (count == before || save()) return 0;
    count = before;
    return 13;
}

static void set_timeouts(int fd) {
    struct timeval timeout = {0, 500000};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
}

static int receive(int fd, char *line) {
    int size = 0, got;
    while ((got = read(fd, line + size, MAX_LINE - 1 - size)) > 0 && line[(size += got) - 1] != '\n') {}
    line[size] = 0;
    return got > 0;
}

// Sends the request to a server. Returns whether the operation has succeeded.
static int ask(const char *server) {
    struct sockaddr_in address = {AF_INET, htons(PORT), {inet_addr(server)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    set_timeouts(fd);
    if (connect(fd, (void *)&address, sizeof address)) strcpy(answer, "{\"type\":\"fail\"}\n");
    else if (dprintf(fd, count ? " %s" : "%s", request) < 0 || !receive(fd, answer)) strcpy(answer, "{\"type\":\"info\"}\n");
    close(fd);
    return !strstr(answer, "\"type\"");
}

// A repeatable setup step. A crash in it leaves the file `half` behind, which no later setup removes.
static void set_up(void) {
    if (!access("half", F_OK)) return;
    close(creat("half", 0644));
    usleep(400000);
    unlink("half");
}

static void serve(const char *primary) {
    struct sockaddr_in address = {AF_INET, htons(PORT), {broken("unreachable") ? inet_addr("127.0.0.2") : 0}};
    is_primary = !primary;
    start();
    for (strcpy(request, "{\"op\":\"echo\"}\n"); !is_primary && (broken("standby") || broken("spare")); sleep(1)) {
        puts("listening");
        if (broken("standby")) ask(primary);
    }
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 64)) die("cannot listen");
    puts("listening");
    for (int peer;; close(peer)) {
        set_timeouts(peer = accept(listener, NULL, NULL));
        if (!receive(peer, request) || is_silent()) continue;
        strcpy(answer, "{");
        int error, is_refused = is_turned_away();
        if (is_refused && broken("hanging")) peer = -1;
        if (is_refused && (broken("hanging") || broken("closing"))) continue;
        if (is_op("set-up")) set_up(), say("}\n");
        else if (is_refused) say("\"type\":\"fail\"}\n");
        else if (is_forwarded()) ask(primary);
        else if ((error = perform())) say("\"type\":\"%s\"}\n", error == 13 ? "info" : "fail");
        else say("}\n");
        dprintf(peer, "%s", answer);
    }
}

static void serve_maelstrom(void) {
    char me[100], client[100];
    is_maelstrom = 1;
    start();
    while (fgets(request, MAX_LINE, stdin)) {
        int is_setup = is_op("init") || is_op("topology");
        is_primary = !strcmp(strcpy(me, text("dest")), "n0");
        if (!is_setup && is_silent()) continue;
        if (!is_setup && is_turned_away() && broken("hanging")) continue;
        if (!is_setup && is_forwarded() && !is_turned_away()) {
            field("dest")[2] = '0';
            fputs(request, stdout);
            continue;
        }
        strcpy(client, text("src"));
        sprintf(answer, "{\"src\":\"%s\",\"dest\":\"%s\",\"body\":{\"in_reply_to\":%ld,", me, client, number("msg_id"));
        int error = is_setup ? 0 : !is_turned_away() ? perform() : broken("closing") ? 13 : 11;
        close_with(",");
        error ? say("\"type\":\"error\",\"code\":%d}}", error) : say("\"type\":\"%s_ok\"}}", text("type"));
        puts(answer);
    }
}

// A hand-written client of `kv`. It writes keys before and after the faults and reads them back.
// It either prints its operations, or checks the answers itself.
static int run_client(const char *server, int prints) {
    enum { KEYS = 8, ATTEMPTS = 5 };
    for (int step = 0; step < 2 * KEYS; step++) {
        int key = step % KEYS, is_done = 0;
        if (step == KEYS - 1) sleep(12);
        sprintf(request, step < KEYS ? "{\"op\":\"put\",\"key\":%d,\"value\":%d}\n" : "{\"op\":\"get\",\"key\":%d}\n", key, key + 1);
        for (int attempt = 0; attempt < ATTEMPTS && !is_done; attempt++) {
            if (prints) fputs(request, stdout);
            is_done = ask(server);
            if (prints) fputs(strcmp(answer, "{}\n") ? answer : "{\"return\":true}\n", stdout);
            usleep(100000);
        }
        strcpy(request, answer);
        if (!prints && (!is_done || (step >= KEYS && number("output") != key + 1))) return 1;
    }
    return 0;
}

int main(int argc, char **argv) {
    workload = getenv("WORKLOAD") ?: "kv";
    sabotage = getenv("SABOTAGE") ?: "";
    signal(SIGPIPE, SIG_IGN);
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (argc == 1) return serve_maelstrom(), 0;
    if (!strcmp(argv[1], "serve")) serve(argv[2]);
    if (!strcmp(argv[1], "ping")) return strcpy(request, "{\"op\":\"echo\"}\n"), !ask(argv[2]);
    for (int step = 0; !strcmp(argv[1], "set-up"); step++)
        if (strcpy(request, "{\"op\":\"set-up\"}\n"), !ask(argv[2]) || step == 4) return step < 4;
    if (strcmp(argv[1], "adapt")) return run_client(argv[2], !strcmp(argv[1], "print"));
    for (int server = 2; fgets(request, MAX_LINE, stdin); fputs(answer, stdout))
        if (!ask(argv[server]) && server + 1 < argc) server++;
}
