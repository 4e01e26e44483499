/* The shards of an image, as they are stored and as clients and nodes exchange them. Frozen layouts, little-endian.
 *
 * A shard is a run of *messages*, which are those of a snapshot (struct peer_snapshot). Each message is cut into
 * *parts*, and a part is the body of a BACKUP_SHARD block. docs/design/images.md explains their order. */
#ifndef SLUICE_BACKUP_IMAGE_H
#define SLUICE_BACKUP_IMAGE_H

#include <stdint.h>

#define IMAGE_FORMAT          1
#define IMAGE_END_BYTES       1024U /* of the END block's body, so that a reader finds it from the end of a file */
#define IMAGE_PART_BYTES_MAX  (2U << 20)
#define IMAGE_FRAME_BYTES_MAX (8U << 20) /* of what a compressed message expands to */

enum image_stage {
    IMAGE_CUT = 1,  /* of the map's group: its log up to a time. Never stored in a part */
    IMAGE_PASS = 2, /* the retained entries up to a time */
    IMAGE_SEAL = 3, /* the remaining ones, the survivors and the replicated state */
    IMAGE_TAIL = 4, /* the whole log from the seal up to a time */
};

/* Precedes the bytes of a message from `offset` on. */
struct image_part {
    uint32_t shard;
    uint16_t stage; /* enum image_stage */
    uint16_t is_volatile;
    uint64_t epoch;
    uint32_t size, offset;
    uint32_t crc;        /* CRC32C of the whole message */
    uint32_t compressed; /* 1: what follows the message's head is a Zstandard frame with its size; otherwise 0 */
    /* Unless this is 0, a reader that has the entries up to this time lacks none up to the revision `after`. */
    uint64_t since_ns;
    uint64_t after;
    uint64_t until_ns; /* unless this is 0, the message completes its stage up to this time */
};
_Static_assert(sizeof(struct image_part) == 56, "frozen layout");

/* A type of core RPC, to a group's leader. The body is an image_request. The reply to IMAGE_CUT is the body of a
 * BACKUP_MAP block. Any other is an image_response, followed by a part unless the stage needs none. GONE: the log lacks
 * a part of the tail. EPOCH_LOST: the shard has another epoch. */
#define WIRE_IMAGE_READ 48

struct image_request {
    uint32_t stage; /* enum image_stage */
    uint32_t reserved;
    uint64_t epoch;
    uint64_t reader; /* identifies the backup */
    /* Of the previous response. If the leader has sent another one since, it starts the stage again at `position`. */
    uint64_t token;
    uint64_t position; /* the reader has the entries up to this revision; 0: those up to `since_ns` */
    uint64_t since_ns;
    uint64_t until_ns;
    uint64_t base_ns; /* the time of the previous image; 0: there is none */
};
_Static_assert(sizeof(struct image_request) == 64, "frozen layout");

struct image_response {
    uint64_t token;
    uint64_t position;
    uint32_t versions;     /* of users' keys, in the message that this part completes */
    uint32_t lost_entries; /* the same for values that no replica can read */
    uint32_t done;         /* the stage is complete */
    uint32_t notes_size; /* bodies of NOTE blocks that name those values precede the part, each ended by a zero byte */
};
_Static_assert(sizeof(struct image_response) == 32, "frozen layout");

/* A type of core RPC, to one node. The body is an image_order. CONFLICT has the reason as text. */
#define WIRE_IMAGE_LOAD 49

enum image_step {
    IMAGE_CHECK = 1,       /* no replica has a user's version later than `time_ns`, and a closed store can make none */
    IMAGE_WIPE = 2,        /* erases all shards */
    IMAGE_TAKE = 3,        /* a part follows */
    IMAGE_FOUND = 4,       /* makes the node the only voter of a shard that it has loaded */
    IMAGE_FOUND_EARLY = 5, /* the same, but the node's next IMAGE_FOUND of a persistent shard makes it durable */
};

struct image_order {
    uint32_t step;  /* enum image_step */
    uint32_t shard; /* of IMAGE_FOUND */
    uint64_t epoch; /* the same */
    uint64_t since; /* see struct map_image */
    uint64_t time_ns;
};
_Static_assert(sizeof(struct image_order) == 32, "frozen layout");

#endif
