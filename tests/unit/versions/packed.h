/* Pages and blocks: a store gets the same log of real commands as a shard in memory, and must give the same answers. */
#ifndef TESTS_VERSIONS_PACKED_H
#define TESTS_VERSIONS_PACKED_H

#include "core/base/random.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"
#include "tests/sim/platform/value_disk.h"
#include "twin.h"

#define KEYS        100u
#define ENTRIES_MAX 16384u
#define KIB         1024u
#define BEGINNING   UINT64_C(1800000000000000000)
#define TYPE        "text/plain"

/* Criterion's own assertions are too slow for inner loops. */
#define CHECK(condition)                                                                                               \
    do {                                                                                                               \
        if (!(condition))                                                                                              \
            cr_assert_fail("%s", #condition);                                                                          \
    } while (0)

extern struct packed {
    struct random random;
    struct twin memory, stored;
    struct value_disk *disk;
    struct value_device device;
    struct logged {
        struct entry entry;
        struct version *made;
        uint32_t count;
    } log[ENTRIES_MAX]; /* by revision */
    uint64_t last, time;
    uint64_t lone_members; /* that walks have got without their values */
    bool disorder;         /* some event times go back */
    bool json;             /* most values from 24 bytes on are arrays of numbers */
    uint32_t outbox;       /* not 0: entries are commits of runs with so many further bytes */
    uint32_t late_every;   /* not 0: one of so many versions is late */
    char keys[KEYS][16];
    struct floor_mark floors[KEYS];
    struct versions_retention retention;
} packed;

/* The digests after each version of the expected response. A read that is deferred must have visited only those. */
extern struct packed_trail {
    enum { TRAIL_OFF, TRAIL_WRITES, TRAIL_CHECKS } mode;
    uint32_t digests[ENTRIES_MAX], count, at;
} packed_trail;

enum question { HISTORY, TIMELINE, LIST, BY_TIME, BY_EVENT_TIME, BY_VERSION, QUESTIONS };

struct census {
    uint64_t records[UINT8_MAX + 1]; /* by kind */
    uint64_t matches;
};

uint64_t packed_below(uint64_t bound);
struct slice packed_key_of(uint64_t key);
/* Everything but opening the store. */
void packed_prepare(uint64_t cache_bytes);
void packed_begin(uint64_t cache_bytes);
/* With the store and the log of old/NAME.zst, on a disk that is too full for the conversion. */
void packed_begin_old(const char *name, uint64_t cache_bytes);
/* Reopens that store with enough free space. */
void packed_allow_conversion(void);
void packed_end(void);
/* Logs an entry that puts `count` keys from this one on, and applies it in memory. */
void packed_put(uint64_t key, uint32_t count, uint32_t size);
void packed_catch_up(void);
/* A snapshot brings some of the missing entries, and of some batches only a part, and is then given up. */
void packed_deliver_in_part(void);
void packed_enforce_both(void);
void packed_purge(uint64_t key);
void packed_tidy(void);
void packed_crash(void);
uint64_t packed_answer(struct versions *versions, enum question question, struct random random);
void packed_compare_reads(uint32_t count);
/* An entry that can be read must be the logged one, byte for byte, but for what trimming may remove. */
enum sluice_status packed_read_entry(uint64_t revision);
/* Exactly the entries that still have a version are left. */
void packed_compare_entries(void);
struct census packed_take_census(struct slice sought);
/* Does the reference still have this version? */
bool packed_is_kept(const struct version *made);
void packed_write_burst(void);
void packed_work(uint32_t rounds);
void packed_put_row(uint32_t count, uint32_t size);
uint64_t packed_copies_of(uint64_t revision);

#endif
