/* What the files of this folder share. */
#ifndef CONSENSUS_PAXOS_INTERNAL_H
#define CONSENSUS_PAXOS_INTERNAL_H

#include "core/base/panic.h"
#include "core/consensus/paxos.h"

/* A replica that has waited for a sync allows another replica as long again, up to this: two syncs of a second. */
#define PAXOS__SYNC_ALLOWANCE_NS UINT64_C(2000000000)

static inline uint64_t paxos__sync_allowance(uint64_t waited_ns)
{
    return waited_ns < PAXOS__SYNC_ALLOWANCE_NS ? waited_ns : PAXOS__SYNC_ALLOWANCE_NS;
}

/* One step under way. */
struct step {
    struct paxos *self;
    const struct paxos_event *event;
    struct paxos_effects *effects;
    uint64_t now;
    bool repeat;  /* the event is to come again, once the direct path is fenced */
    uint64_t fed; /* a mask: who was sent entries straight */
};

struct paxos_slot *paxos__slot(const struct paxos *self, uint64_t index);
/* What a message says of an entry that is not stable. */
struct paxos_message_entry paxos__told(const struct paxos *self, uint64_t index, uint64_t ballot);
struct paxos_effect *paxos__effect(struct step *step, enum paxos_effect_type type);
/* A message to `node` with the sender's facts filled in. */
struct paxos_message *paxos__send(struct step *step, uint16_t node, enum paxos_message_type type, uint64_t ballot);
/* What is known of ballots that opened at or before `index`, here or by an entry that says `opened`. */
uint64_t paxos__opened(const struct paxos *self, uint64_t index, uint64_t opened);
uint64_t paxos__random(struct paxos *self, uint64_t bound);
void paxos__note_time(struct paxos *self, uint64_t time);
/* stable rises to `index`. */
void paxos__stable(struct step *step, uint64_t index);
/* How far the log is on disk under the ballot that `match` speaks of. True when it moved. */
bool paxos__advance_durable(struct paxos *self);
/* The highest index that the ring has room for. */
uint64_t paxos__index_max(const struct paxos *self);

/* members.c */
bool members__possible(uint64_t voters);
/* May one set follow the other? */
bool members__step(uint64_t from, uint64_t to);
bool members__votes(const struct paxos *self, uint16_t node);
bool members__may_vote(const struct paxos_members *members, uint16_t node, uint64_t instance, uint64_t whole_from);
/* Leader: has the voter lost what it acknowledged, by its latest word or ours? Not one that was added after its loss:
 * its latest word may be of the time before it heard of that. */
bool members__lacks(const struct paxos *self, uint16_t node);
/* Who decides on the entry at `end`. */
void members__governing(const struct paxos *self, uint64_t end, struct paxos_members *out);
/* The slot at `index` was written. */
void members__note(struct paxos *self, uint64_t index);
/* The first members entry that is not stable; 0 none. */
uint64_t members__pending(const struct paxos *self);
/* The members entry at `index` has become stable. */
void members__stable(struct step *step, uint64_t index);
/* The highest value that a quorum of the voters reaches. */
uint64_t members__reached(const struct paxos *self, const uint64_t by_node[PAXOS_NODES_MAX]);
/* Is a quorum of `members` among the nodes? */
bool members__quorum(const struct paxos *self, const struct paxos_members *members, uint64_t nodes);
/* Those of `members` that paxos_set_lost speaks of. */
uint64_t members__lost(const struct paxos *self, const struct paxos_members *members);
/* All others that a leader feeds. */
uint64_t members__audience(const struct paxos *self);

/* direct.c */
/* May this replica promise `ballot`, a higher one, now? Asked before anything changes. False: the direct path has to be
 * fenced first. */
bool direct__fenced(struct step *step, uint64_t ballot);
/* Follower: the session to be granted with an ACCEPTED. */
uint64_t direct__grant(struct paxos *self);
/* Leader: an ACCEPTED says where its sender stands, and whether the direct path is open. */
void direct__answered(struct paxos *self, const struct paxos_message *message, bool newcomer);
/* Leader: may entries first … end - 1 go by the direct path? */
bool direct__takes(struct paxos *self, uint16_t node, uint64_t first, uint64_t end);
void direct__after_fence(struct step *step);

/* handover.c */
enum sluice_status handover__begin(struct step *step);
void handover__progress(struct step *step);
/* The last voter that is not wanted is the leader itself. */
void handover__if_unwanted(struct step *step);
void handover__resign(struct step *step);
void handover__take(struct step *step, const struct paxos_message *message);
/* The sender has promised the message's ballot. */
void handover__rejected(struct paxos *self, const struct paxos_message *message);

/* election.c */
void election__timer(struct paxos *self, uint64_t now, uint64_t base);
void election__tick(struct step *step);
void election__start(struct step *step);
void election__prevote(struct step *step, const struct paxos_message *message);
void election__prevote_reply(struct step *step, const struct paxos_message *message);
void election__prepare(struct step *step, const struct paxos_message *message);
void election__promise(struct step *step, const struct paxos_message *message);
void election__persisted(struct step *step);
void election__admit(struct step *step);
/* Gives up leading or standing; `ballot` was seen above ours. */
void election__step_down(struct step *step);
/* Phase 1a under `standing`. */
void election__stand(struct step *step);
/* Moves to a ballot of another node: promised, on disk, and counted as a defection from the former owner. */
void election__leave_for(struct step *step, uint64_t ballot);

/* leader.c */
void leader__begin(struct step *step);
void leader__tick(struct step *step);
enum sluice_status leader__propose(struct step *step);
void leader__accepted(struct step *step, const struct paxos_message *message);
void leader__persisted(struct step *step);
/* Something may be chosen by now. */
void leader__commit(struct step *step);
uint64_t leader__next_tick(const struct paxos *self);
enum sluice_status leader__read(struct step *step);
/* Does this voter's acknowledgement of our ballot count? */
bool leader__counts(const struct paxos *self, uint16_t node);
/* The last index of the log that a candidate must take over; what lies beyond was not chosen. */
uint64_t leader__end(const struct paxos *self);

/* feed.c */
/* One ACCEPT from the follower's next index on. */
void feed__accept(struct step *step, uint16_t node, bool with_entries);
void feed__meet(struct paxos *self, uint16_t node);
void feed__meet_new(struct paxos *self, uint64_t audience);
void feed__node(struct step *step, uint16_t node);
void feed__all(struct step *step);
/* A node that was removed is fed until it knows. */
void feed__tell(struct step *step, uint16_t node);
/* What an ACCEPTED says of where its sender stands. */
void feed__answered(struct paxos *self, const struct paxos_message *message);
void feed__tick(struct step *step);
uint64_t feed__next_tick(const struct paxos *self);

/* relay.c */
/* By way of whom a large entry is on its way to `node`; 0: nobody. */
uint16_t relay__way(const struct paxos *self, uint16_t node);
/* Who gets what comes next to `head` by way of it; 0: nobody. */
uint16_t relay__partner(const struct step *step, uint16_t head);
/* The latest effect is such an ACCEPT, from `first` on. */
void relay__sent(struct step *step, uint16_t node, uint16_t head, uint64_t first);
/* `head` has acknowledged something. */
void relay__answered(struct paxos *self, uint16_t head);
/* Until when `node` is waited for, to which something is on its way by way of another. */
uint64_t relay__due(const struct paxos *self, uint16_t node);
/* It was waited for in vain. */
void relay__failed(struct step *step, uint16_t node);
/* Who of them is to be fed after the others, since it passes on nothing, or not to all: where a large entry is sent. */
uint64_t relay__last(const struct paxos *self, uint64_t audience);

/* follower.c */
void follower__accept(struct step *step, const struct paxos_message *message);
void follower__persisted(struct step *step);
/* Asks the leader that this replica stands by whether it still leads: it may live, and lead no more. */
void follower__ask(struct step *step);
/* The owner of the ballot says that it leads under it no more, and never will again: that ends its leases here. */
void follower__disclaimed(struct step *step, const struct paxos_message *message);
enum sluice_status follower__installed(struct step *step);

#endif
