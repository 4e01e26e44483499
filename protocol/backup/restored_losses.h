/* What a backup says about the history that its store had lost, where no remaining version shows the loss. With it, the
 * restored store answers GONE wherever the original did. Frozen. */
#ifndef PROTOCOL_RESTORED_LOSSES_H
#define PROTOCOL_RESTORED_LOSSES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json_t;

/* --- Keys that vanished together with their deletes --- */

/* The `note` of a backup's NOTE block that names such a folder; see docs/design/formats.md. */
#define VANISHED_NOTE "vanished"
/* True in the BEGIN document of a backup that has all such notes. */
#define VANISHED_NOTED "notes_vanished"

/* The folder of the pool with this prefix, as notes name it. NULL: no memory. */
struct json_t *vanished_folder(const char *pool);

/* The list of the notes that any other backup may lack. Its pools' policies and gaps are all the evidence, so the list
 * errs toward GONE. `gaps` has, by pool, the `until_ns` of the last note as an integer. Give the notes to the shards
 * after the backup's versions. NULL: no memory. */
struct json_t *vanished_presume(const struct json_t *begin, const struct json_t *gaps);

/* A kind of wire_retain, with one time. The operation's key is a pool's prefix and a slash. Before that time, a read
 * cannot trust the absence of a key from that pool's scope. */
#define WIRE_RETAIN_VANISHED 6U

/* --- Lost values --- */

/* The content type of an empty version that takes the place of a backdated one whose value is lost. */
#define RESTORED_LOST_TYPE "application/vnd.sluice.lost"

/* --- Purges --- */

/* In a backup, the tombstone of a purge has a content type that holds the `from_time` of its floor. If it is the first
 * version of its key, the restore makes that floor again. It must be alone in its command, which is UNPROCESSABLE
 * otherwise.
 *
 * Older backups have no such type. A key's first version that is a tombstone with a number above 1, and is later than
 * the backup's gap, then counts as a purge whose `from_time` is its own time, unless its tag names a lambda. */
#define PURGE_TYPE_PREFIX "application/vnd.sluice.purge;from="
#define PURGE_TYPE_BYTES  (sizeof(PURGE_TYPE_PREFIX) - 1 + 16)
/* In place of `from_time`: it is no purge, although its key has no version before it. */
#define PURGE_TYPE_NONE UINT64_MAX
/* A shard that has this many floors notes a gap in the key's whole scope instead. */
#define RESTORED_PURGES_MAX 4096U

void purge_type_write(uint64_t from_time, char out[PURGE_TYPE_BYTES + 1]);
/* Takes a content type or a stored type. False: it is another one. */
bool purge_type_read(const char *field, size_t size, uint64_t *from_time);

#endif
