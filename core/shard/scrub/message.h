/* The body of PEER_SCRUB. Frozen layout, little-endian. */
#ifndef SHARD_SCRUB_MESSAGE_H
#define SHARD_SCRUB_MESSAGE_H

#include "core/versions/verify/verify.h"

#define SCRUB_DIGESTS_MAX 4096u

enum scrub_message_type {
    /* Requests */
    SCRUB_COMPARE = 1, /* the sender's versions in [from, to) up to `revision` have the digest `sum` */
    SCRUB_CONSENT = 2, /* may the sender, which has applied `revision`, erase its replica? */
    /* Responses. `revision` is the last one that their sender has applied. */
    SCRUB_AGREED = 3,
    SCRUB_DIGESTS = 4, /* ascending, of each version up to `to`, which can lie before the requested end */
    SCRUB_REFUSED = 5,
    SCRUB_WORKING = 6, /* ask again; `sum` changes while the sender makes progress */
};

/* Followed by the digests, and the keys of `from` and `to`. */
struct scrub_head {
    uint64_t epoch, id, revision, sum;
    uint64_t from_number, to_number;
    uint16_t from_size, to_size;
    uint16_t type, digest_count;
};
_Static_assert(sizeof(struct scrub_head) == 56, "frozen layout");

struct scrub_message {
    enum scrub_message_type type;
    uint64_t epoch, id, revision, sum;
    struct verify_place from, to;
    struct slice digests; /* borrowed, and perhaps unaligned */
};

enum sluice_status scrub_message_write(const struct scrub_message *message, struct bytes *out) SLUICE_MUST_CHECK;
bool scrub_message_read(const void *data, size_t size, struct scrub_message *out);

#endif
