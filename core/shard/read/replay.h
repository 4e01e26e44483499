/* How a watch or a feed reads the part of the log that only the disk has: it finds its versions with an index walk, and
 * reads only the values that it delivers. All but replay__stop run in a step. */
#ifndef SHARD_REPLAY_H
#define SHARD_REPLAY_H

#include "core/shard/read/entry_reader.h"
#include "core/shard/read/read__.h"

/* The reader has opened a stored entry. That starts its walk, or pays for it. */
void replay__note_entry(struct host__reader *reader, const struct entry_reader *log);
/* Adds the value if the reader needs it. After an error, the version is released, and `reader->awaits` is set. */
enum sluice_status replay__complete(struct host__reader *reader, struct entry_reader *log,
                                    struct version *version) SLUICE_MUST_CHECK;
/* Moves the reader up to its next version, with the results of index_walk_next. After OK, the caller releases `out`,
 * and `*command` tells its origin if the reader needs that. */
enum sluice_status replay__next(struct host__reader *reader, struct entry_reader *log, struct version *out,
                                const struct wire_command **command) SLUICE_MUST_CHECK;
void replay__stop(struct host__reader *reader);

#endif
