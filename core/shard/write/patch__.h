/* Patches on their way: shared by patch.c, which keeps their books, and settle.c, which finds out what they make. */
#ifndef SHARD_PATCH_INTERNAL_H
#define SHARD_PATCH_INTERNAL_H

#include <uthash.h>

#include "core/shard/host__.h"

struct host__patch {
    uint64_t number;
    struct host__patch *next; /* of those that wait in the lane */
    struct lane *lane;
    struct buf *body; /* the command as it came */
    struct host__pending who;
    struct settled *settled; /* what is known of its operations already, while the others wait; NULL: nothing */
    char *words;             /* why users' code refused it, or could not be asked; NULL: none */
    UT_hash_handle hh;
};

/* The writes of one key that are looked after: those of a batch stand with its first patch. */
struct lane {
    struct host__patch *first, *last;
    uint32_t in_flight;
    uint32_t met; /* how often other writes came between */
    uint32_t repairs;
    uint64_t repair;              /* the damaged revision that it waits for; 0: none */
    struct host_coding *asked;    /* is with users' code, and what waits waits for it; not the lane's */
    struct host_coding *coded;    /* came back */
    struct versions_fetch *fetch; /* the value that is being read for it; NULL: none */
    UT_hash_handle hh;
    size_t key_size;
    char key[];
};

/* Keys, by a hash of theirs: it may say so of others too. */
struct key_set {
    uint64_t bits[256];
};

struct host__patches {
    struct host__patch *items; /* by number */
    struct lane *lanes;
    uint64_t numbers;
    uint32_t count;
    uint64_t bytes;        /* of all of them, as they came */
    uint64_t coding_bytes; /* of the values that are with users' code */
    char *words;           /* of users' code, on the patch that was answered last */
    /* Whose first patch has met other writes too often: all keys that this one writes are for it alone. NULL: none. */
    const struct lane *kept;
    struct key_set kept_keys;
    struct lane *turn; /* where the next round begins, since the last one took too long; NULL: with the first */
};

/* What a patch builds on. */
struct tip {
    struct version version;  /* as of versions_tip; its value may be missing */
    struct wire_delta delta; /* that made it; only the size: it is whole */
    struct buf *value;       /* where the value has an owner of its own */
    uint64_t current;        /* not 0: `version` is backdated, and stands for the value of this one */
    bool live;
    bool known; /* else it must be read */
};

/* What comes of one operation. */
struct settled {
    bool stands;       /* until another write of the key is applied */
    uint64_t revision; /* then: that it was settled on; 0: there is no such key */
    struct wire_delta delta;
    struct slice type; /* of the object */
    struct slice own;  /* the patch's stored type: its labels and trace context, if any */
    struct slice carried;
    struct buf *value; /* the whole value, where it was made */
    struct buf *made;  /* holds what is carried, where users' code made it */
    char *words;       /* its, where it did not */
    struct tip tip;    /* what it builds on, which `type` is borrowed from */
};

static inline const struct wire_command *patch__command(const struct buf *body)
{
    return (const struct wire_command *)(const void *)body->data;
}

/* Makes the entry's body of what was asked: the patch is the first one in its lane, and `run` what the one before it
 * left. AGAIN: the patches before it must be applied first, or users' code has to answer. CORRUPT: `*revision` must be
 * mended. */
enum sluice_status patch__prepare(struct replica *self, struct host__patch *patch, struct tip *run, struct buf **out,
                                  uint64_t *revision) SLUICE_MUST_CHECK;
/* The same of one that was answered before: it says nothing of values, since nobody will look. */
enum sluice_status patch__prepare_again(struct host__patch *patch, struct buf **out) SLUICE_MUST_CHECK;
void patch__tip_release(struct tip *tip);
/* Forgets what is known of its operations. */
void patch__unsettle(struct host__patch *patch);

#endif
