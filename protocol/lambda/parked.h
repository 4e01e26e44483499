/* How events that a lambda has parked are noted in the store: what its host writes and libsluice reads.
 *
 * Each is an object below this prefix and the lambda's name: JSON with `key`, `version`, `shard`, `revision`, `time_ns`
 * (of the event; version and revision are 0 where it came from a trigger pool), `origin` and `error`. Written again
 * with the content type of a replay it asks the host to handle the event once more, which removes the note or writes it
 * anew. */
#ifndef API_PARKED_H
#define API_PARKED_H

#define PARKED_PREFIX "_sluice/parked/"
/* Starts the last segment of a restored note that an earlier lambda of that name had left. Its time no longer tells. */
#define PARKED_FORMER      "former."
#define PARKED_TYPE        "application/json"
#define PARKED_REPLAY_TYPE "application/vnd.sluice.replay+json"

/* An optional member: the commit timestamp at which the event was first parked, once the record's own is later. */
#define PARKED_SINCE "parked_ns"
/* An optional member: the shards of the lambda's resources. 0 stands for all that the lambda may read. */
#define PARKED_SHARDS "resource_shards"
/* An optional member: an outbox in hexadecimal. A replay sends its writes, and does not call the handler. */
#define PARKED_OUTBOX "outbox"
/* An optional member: the prefix of the objects that hold the large values of that outbox; see refusals.h. */
#define PARKED_VALUES "values"
/* An optional member: the number of a run's writes that were refused, and that the record is about. */
#define PARKED_WRITES "refused_writes"

#endif
