/* What a shard's state machine knows of lambdas' feeds: their generations, their targets and their outboxes. See
 * protocol/lambda/run.h. */
#ifndef SHARD_MACHINE_RUNS_H
#define SHARD_MACHINE_RUNS_H

#include "core/shard/machine/machine.h"
#include "protocol/lambda/run.h"

/* The room that feeds share. A feed gets no more of it than it leaves free; further outboxes are refused (BUSY), except
 * from its oldest unfinished event. */
#define RUNS_OUTBOXES_MAX     65536u
#define RUNS_OUTBOX_BYTES_MAX (32u << 20) /* well below PEER_FACTS_BYTES_MAX */
/* However full that room is, a feed may hold this much, as long as these shares together stay within the reserve. */
#define RUNS_SHARE_BYTES   (256u << 10)
#define RUNS_RESERVE_BYTES (16u << 20)
/* After this time the feed of an outbox is presumed gone, unless it has a ledger. */
#define RUNS_OUTBOX_KEPT_NS (UINT64_C(30) * 86400 * 1000000000)

struct runs {
    struct runs_feed *feeds;      /* by ID */
    struct runs_outbox *outboxes; /* by revision, in log order */
    uint64_t outbox_bytes;
    uint64_t share_bytes; /* of those, the first RUNS_SHARE_BYTES of each feed */
};

/* The facts that one entry changes here: an outbox can have more of them than `struct facts` holds. */
struct runs_facts {
    struct bytes changes;
    struct versions_fact *merged;
};

/* The name is copied; the value must last until the entry is applied. `fresh` is as in versions_fact. */
enum sluice_status runs__facts_add(struct runs_facts *facts, uint8_t kind, struct slice name, struct slice value,
                                   bool fresh) SLUICE_MUST_CHECK;

/* May the command be applied? If not, `outcome` says why. */
enum sluice_status runs__admit(struct machine *self, const struct wire_command *command,
                               struct machine_outcome *outcome) SLUICE_MUST_CHECK;
/* Gives an admitted WIRE_COMMAND_COMMIT the refusal that it carries, if any. */
void runs__take_refusal(const struct wire_command *command, struct machine_outcome *outcome);
/* Follows a command that was admitted and has got its final answer. */
enum sluice_status runs__apply(struct machine *self, const struct entry *entry, const struct wire_command *command,
                               struct runs_facts *facts) SLUICE_MUST_CHECK;
/* `now` is the entry's time without clock steps. */
enum sluice_status runs__expire(struct runs *self, uint64_t now, struct runs_facts *facts) SLUICE_MUST_CHECK;
/* Drops the feed's outboxes, fence and targets. */
enum sluice_status runs__forget(struct runs *self, uint64_t id, struct runs_facts *facts) SLUICE_MUST_CHECK;
/* The feed after `feed`, or the first after NULL, and its ID. NULL: there are no more. */
const struct runs_feed *runs__next_feed(const struct runs *self, const struct runs_feed *feed, uint64_t *id);
/* Replaces the list of facts by one that also has the changes. It is valid until runs__facts_free. */
enum sluice_status runs__facts_merge(struct runs_facts *self, const struct versions_fact **items,
                                     uint32_t *count) SLUICE_MUST_CHECK;
void runs__facts_free(struct runs_facts *self);

/* False: the fact is another one. Call runs__loaded after the last. */
bool runs__load(struct runs *self, struct slice name, struct slice value, enum sluice_status *status);
enum sluice_status runs__loaded(struct runs *self) SLUICE_MUST_CHECK;
void runs__deinit(struct runs *self);

/* Appends the wire_fenced that answers this WIRE_COMMAND_FENCE. */
enum sluice_status machine_fenced(const struct machine *self, const struct wire_command *command,
                                  struct bytes *out) SLUICE_MUST_CHECK;
/* True, with `outcome`: the command is of a generation that a later one has fenced off. */
bool runs__fenced_off(const struct machine *self, const struct wire_command *command, struct machine_outcome *outcome);
/* Would the command be refused for want of room for its outbox or its record, if it were applied now? */
bool machine_outbox_waits(const struct machine *self, const struct wire_command *command);
/* The outbox that the entry at `revision` left, borrowed; empty if it left none or that was dropped. Unless
 * `event` is 0: the outbox that the same feed left for that event before. */
struct slice machine_outbox(const struct machine *self, uint64_t revision, uint64_t event);

/* Evidence of a run; see protocol/lambda/waiting.h. */
struct machine_mark {
    uint64_t client, sequence;
    uint32_t flags;
    uint64_t revision;
    struct slice outbox;
};
typedef void (*machine_mark_visitor)(void *arg, const struct machine_mark *mark);
/* Visits the ledgers' records, the outboxes and each feed's last batch. */
void machine_each_mark(const struct machine *self, machine_mark_visitor visit, void *arg);

#endif
