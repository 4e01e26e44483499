/* Reads the files in old/. Each is a zstd frame of items: the kind, the size of the name and the size of the value as
 * 32-bit numbers, then the name and the value. All numbers are little-endian, and have 64 bits unless noted. */
#ifndef TESTS_VERSIONS_OLD_H
#define TESTS_VERSIONS_OLD_H

#include "core/base/memory/buf.h"
#include "core/versions/versions.h"

enum old_kind : uint32_t {
    OLD_ENTRY = 'E',   /* of the log: its header, and its body */
    OLD_MADE = 'M',    /* no name; the 32-bit number and flags of each version that the last entry made */
    OLD_RULE = 'R',    /* of retention: its time, and how many versions stay */
    OLD_HOLD = 'H',    /* its time */
    OLD_PURGE = 'P',   /* the key's number, and a struct floor_mark */
    OLD_RECORD = 'K',  /* of RocksDB: its key, and its value */
    OLD_FILE = 'F',    /* a value file: its number, and its bytes */
    OLD_SEGMENT = 'S', /* of the WAL: the same */
};

struct old_item {
    enum old_kind kind;
    struct slice name, value; /* not aligned */
};

/* Calls `visit` for each item of old/NAME.zst. */
void old_read(const char *name, void (*visit)(void *arg, const struct old_item *item), void *arg);
uint64_t old_number(struct slice bytes);

#endif
