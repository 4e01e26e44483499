/* Value files in memory, on a disk that fails, tears writes and loses power. For the simulator, unit tests and fuzzers.
 * It aborts if a block is written twice. */
#ifndef TESTS_SIM_VALUE_DISK_H
#define TESTS_SIM_VALUE_DISK_H

#include "core/versions/values/files.h"

struct value_disk;

struct value_disk *value_disk_create(uint64_t seed);
/* NULL is fine, for both. */
void value_disk_destroy(struct value_disk *self);
struct value_disk *value_disk_dup(const struct value_disk *self);
struct value_device value_disk_device(struct value_disk *self, uint32_t file_bytes);

/* Lets `changes` creations, writes, syncs, punches and removals succeed, and fails the next `count` with `error`. A
 * failed sync leaves its bytes readable, but no later sync writes them. */
void value_disk_fail(struct value_disk *self, uint64_t changes, uint64_t count, int error);
/* Has such a failure happened? */
bool value_disk_failed(struct value_disk *self);
/* Loses any part of what was not synced, undoes some punches and removals, and ends the failures. */
void value_disk_cut_power(struct value_disk *self);
/* False: there is no such byte. */
bool value_disk_flip(struct value_disk *self, struct value_place place);
/* Flips a bit in the first byte of about every `every`-th block. Returns how many. */
uint32_t value_disk_rot(struct value_disk *self, uint32_t every);

struct value_disk_figures {
    uint64_t written_bytes, read_bytes, allocated_bytes, syncs;
};
struct value_disk_figures value_disk_figures(struct value_disk *self);

#endif
