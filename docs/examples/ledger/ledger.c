// Moves money between two accounts, and keeps them in a file. docs/guides/debugging.md finds the bug.
#include <assert.h>
#include <stdio.h>
#include <unistd.h>

static int checking = 100, savings = 0;

static void load(void) {
    FILE *file = fopen("accounts", "r");
    if (!file) return;
    fscanf(file, "%d %d", &checking, &savings);
    fclose(file);
}

static void save(void) {
    FILE *file = fopen("accounts.new", "w");
    fprintf(file, "%d %d\n", checking, savings);
    fclose(file);
    rename("accounts.new", "accounts");
}

static void transfer(int amount) {
    checking -= amount;
    save(); // the debit
    sleep(1);
    savings += amount;
    save();
}

int main(void) {
    load();
    assert(checking + savings == 100);
    fputs("open for business\n", stderr);
    for (;;) {
        transfer(10);
        sleep(60);
    }
}
