/* The real WAL, value files and store together, over disks that fail, with a model of what they must hold. */
#ifndef TESTS_VERSIONS_STACK_H
#define TESTS_VERSIONS_STACK_H

#include "core/versions/cold/store__.h"
#include "disk.h"
#include "tests/sim/platform/value_disk.h"
#include "twin.h"

#define STACK_GROUPS      3u
#define STACK_ENTRIES_MAX 1024u
#define STACK_KEYS        3u

struct stack_group {
    struct versions *versions;
    struct buf *log[STACK_ENTRIES_MAX]; /* by revision */
    uint64_t last, durable;             /* appended; acknowledged by the WAL */
    uint64_t swept;                     /* earlier entries may be gone, unless they hold a latest version */
    uint64_t lost;                      /* the last one that the start has found without its values */
};

struct stack {
    struct random random;
    char path[64];
    struct disk log_disk;
    struct value_disk *value_disk;
    struct store *store;
    struct wal *wal;
    struct stack_group groups[STACK_GROUPS];
};

void stack_open(struct stack *self, uint64_t seed);
void stack_close(struct stack *self);
/* Cuts the power and starts again. Asserts that all acknowledged entries are back. */
void stack_crash(struct stack *self);

/* A command that puts the values under the keys "0", "1" and "2", as a client or as a lambda. */
struct buf *stack_command(const struct slice *values, uint32_t count, bool lambda);
/* Takes the body. */
void stack_append(struct stack *self, uint32_t group, struct buf *body);
/* False: the WAL has failed. */
bool stack_persist(struct stack *self);
/* Applies all that was appended, durable or not. */
void stack_apply(struct stack *self, uint32_t group);
/* Waits for the index thread. */
void stack_index(struct stack *self);
void stack_keep_newest(struct stack *self, uint32_t group);
/* Removes the group's replica and begins a new one, unless the WAL fails. */
void stack_erase(struct stack *self, uint32_t group);
/* Returns how many bytes the value files take afterwards. */
uint64_t stack_collect(struct stack *self);
/* Reads an entry from the disk, and asserts that it is an error or right. */
enum sluice_status stack_read(struct stack *self, uint32_t group, uint64_t revision);
/* Asserts that all applied entries are right, or have gone by retention. */
void stack_verify(struct stack *self);
struct entry stack_entry(const struct stack *self, uint32_t group, uint64_t revision);

#endif
