/* Feeding: what a leader sends to each follower, when, and how much of it at a time.
 *
 * What is not chosen yet goes out at once, as far ahead of the acknowledgements as the window and a bound on bytes
 * allow. A follower that stands at or before the stable index lacks what nobody waits for: it is fed in pages, each
 * after the one before was received, at the pace that all groups of the node share, so that one that comes back does
 * not slow the others; only where no quorum is to be had without it, it is in a hurry. */
#include <string.h>

#include "core/consensus/paxos__.h"

#define STABLE_NEWS_NS   (5 * UINT64_C(1000000))   /* an idle follower hears of a new stable index after this */
#define CLOSED_NEWS_NS   (100 * UINT64_C(1000000)) /* and of time that was closed behind the last entry */
#define UNANSWERED_MAX   4u
#define CATCH_UP_ENTRIES 512u                      /* ahead of its acknowledgement, for a follower that is behind */
#define LARGE_BYTE_NS    10u                       /* what a byte of a large entry has before it is asked after */
#define URGENT_NS        (100 * UINT64_C(1000000)) /* entries have waited so long for a quorum: pace no more */

/* One ACCEPT from follower->next on; without entries it is a probe that tells stable index and closed time. */
void feed__accept(struct step *step, uint16_t node, bool with_entries)
{
    struct paxos *self = step->self;
    struct paxos_follower *follower = &self->followers[node];
    struct paxos_message *message = paxos__send(step, node, PAXOS_ACCEPT, self->ballot);
    uint64_t bytes = 0;
    /* What is on its way by way of another is not to be missed yet. */
    message->first = with_entries || relay__way(self, node) == 0 ? follower->next : follower->match + 1;
    message->closed_time = self->closed_time;
    message->closed_index = self->closed_index;
    message->read = self->read_sequence;
    message->lost = follower->lost;
    message->granted = self->receipts;
    message->peer_instance = follower->instance != 0 ? follower->instance : 1;
    /* It takes no more than a window; what it had to leave would be waited for until it is sent again. */
    uint64_t end = follower->next + self->options.window;
    end = end <= self->last ? end : self->last + 1;
    bool large = false;
    for (uint64_t index = follower->next;
         with_entries && index < end && message->entry_count < PAXOS_MESSAGE_ENTRIES_MAX && !large; index++) {
        struct paxos_message_entry entry = {.ballot = self->ballot};
        if (index > self->stable)
            entry = paxos__told(self, index, self->ballot);
        large = self->options.large_bytes != 0 && entry.size >= self->options.large_bytes;
        if (message->entry_count > 0 && (large || bytes + entry.size > PAXOS_MESSAGE_BYTES_MAX)) {
            large = false;
            break;
        }
        bytes += entry.size;
        message->entries[message->entry_count++] = entry;
    }
    if (large) {
        follower->via = 0;
        bool further = follower->match < follower->large && follower->large < message->first;
        follower->large_bytes = bytes + (further ? follower->large_bytes : 0);
        follower->large = message->first;
        follower->large_ns = step->now + self->options.resend_ns + follower->large_bytes * LARGE_BYTE_NS;
    }
    if (message->entry_count > 0) {
        follower->paging = follower->next <= self->stable;
        step->effects->items[step->effects->count - 1].direct =
            !large && direct__takes(self, node, message->first, message->first + message->entry_count);
    }
    follower->next += message->entry_count;
    follower->flight_bytes += bytes;
    follower->sent_stable = self->stable;
    follower->sent_closed = self->closed_time;
    follower->sent_ns = step->now;
}

void paxos_fed(struct paxos *self, uint16_t node, uint64_t first, uint32_t count, uint64_t bytes)
{
    struct paxos_follower *follower = &self->followers[node];
    if (follower->direct_next > first + count)
        follower->direct_next = first + count;
    if (self->role != PAXOS_LEADER || !follower->paging)
        return;
    follower->flight_bytes += bytes;
    if (count > 0 && follower->next > first + count && first + count > follower->match)
        follower->next = first + count;
}

void paxos_prefer_snapshot(struct paxos *self, uint16_t node, bool prefer)
{
    self->followers[node].far = prefer;
}

void paxos_resend(struct paxos *self, uint16_t node, uint64_t index)
{
    struct paxos_follower *follower = &self->followers[node];
    if (index > follower->match) {
        follower->next = index < follower->next ? index : follower->next;
        follower->large = follower->flight_bytes = 0;
        follower->paging = false;
    }
}

static bool lags(const struct paxos *self, const struct paxos_follower *follower)
{
    return follower->next <= self->stable;
}

/* What is next was sent already, and is large: it may have been overtaken by what its receiver answered to. */
static bool under_way(const struct paxos_follower *follower, uint64_t now)
{
    return follower->next <= follower->large && follower->match < follower->large && now < follower->large_ns;
}

static bool in_flight(const struct paxos_follower *follower)
{
    return follower->match + 1 < follower->next;
}

/* When a page of what is chosen may go to this follower. */
static uint64_t turn_at(const struct paxos *self, uint16_t node)
{
    if (self->options.pace == NULL || self->transfer_to == node)
        return 0;
    uint64_t due = self->options.pace->due_ns, urgent = self->waiting_ns + URGENT_NS + 1;
    return self->last > self->stable && urgent < due ? urgent : due;
}

/* What it lacks can't be fed, or there is so much of it that a snapshot is the shorter way: once, for what came
 * while that was on its way would ask for the next one, and so on as long as writes go on. */
static bool snapshot_due(const struct paxos *self, const struct paxos_follower *follower)
{
    if (follower->next <= self->compacted || (follower->far && !follower->served && lags(self, follower)))
        return true;
    return self->options.behind_max != 0 && !follower->served && follower->match < self->stable &&
           self->stable - follower->match > self->options.behind_max;
}

/* A follower of whom nothing is known under this ballot. */
void feed__meet(struct paxos *self, uint16_t node)
{
    struct paxos_follower *follower = &self->followers[node];
    memset(follower, 0, sizeof(*follower));
    follower->next = self->stable + 1;
    follower->probing = true;
}

/* Learners come and go with what is wanted; one that was not fed until now begins with a question. */
void feed__meet_new(struct paxos *self, uint64_t audience)
{
    for (uint64_t rest = audience; rest != 0; rest &= rest - 1) {
        uint16_t node = (uint16_t)__builtin_ctzll(rest);
        if (self->followers[node].next == 0)
            feed__meet(self, node);
    }
}

/* Sends what the follower lacks, as far as its pace and one step's room for messages allow. */
void feed__node(struct step *step, uint16_t node)
{
    struct paxos *self = step->self;
    struct paxos_follower *follower = &self->followers[node];
    uint32_t most = PAXOS_EFFECT_MESSAGES_MAX / PAXOS_AUDIENCE_MAX;
    follower->paced = false;
    if (!in_flight(follower))
        follower->flight_bytes = 0;
    for (uint32_t i = 0; i < most && follower->next <= self->last && !follower->snapshot; i++) {
        bool behind = follower->match < self->stable && self->stable - follower->match > CATCH_UP_ENTRIES;
        if ((follower->probing && i > 0) || follower->paging || under_way(follower, step->now) ||
            relay__way(self, node) != 0)
            return;
        if (behind && follower->next > follower->match + CATCH_UP_ENTRIES)
            return;
        if (follower->next > follower->match + self->options.window)
            return;
        if (self->options.follower_bytes_max != 0 && follower->flight_bytes >= self->options.follower_bytes_max)
            return;
        if (follower->acknowledged && snapshot_due(self, follower)) {
            follower->snapshot = true;
            follower->far = false;
            paxos__effect(step, PAXOS_EFFECT_SNAPSHOT)->node = node;
            return;
        }
        if (follower->acknowledged && lags(self, follower) && step->now < turn_at(self, node)) {
            follower->paced = true;
            return;
        }
        uint64_t first = follower->next;
        uint16_t partner = relay__partner(step, node);
        /* Where it stands is not known yet, and the guess lies before what can be fed: ask without values. */
        feed__accept(step, node, first > self->compacted);
        step->fed |= paxos_mask(node);
        if (partner != 0) {
            feed__accept(step, partner, true);
            relay__sent(step, partner, node, first);
        }
    }
}

static void feed_each(struct step *step, uint64_t nodes)
{
    for (uint64_t rest = nodes; rest != 0; rest &= rest - 1) {
        uint16_t node = (uint16_t)__builtin_ctzll(rest);
        if (!step->self->followers[node].probing)
            feed__node(step, node);
    }
}

void feed__all(struct step *step)
{
    uint64_t audience = members__audience(step->self), last = relay__last(step->self, audience);
    feed__meet_new(step->self, audience);
    feed_each(step, audience & ~last);
    feed_each(step, last);
}

void feed__tell(struct step *step, uint16_t node)
{
    struct paxos *self = step->self;
    if (paxos_mask_count(members__audience(self)) >= PAXOS_AUDIENCE_MAX - 1)
        return;
    self->leaving |= paxos_mask(node);
    feed__meet(self, node);
    feed__node(step, node);
}

/* Must this follower be spoken to? It lacks entries, or its word for our ballot is not that of the process that speaks
 * for it now. */
static bool wanting(const struct paxos *self, uint16_t node)
{
    const struct paxos_follower *follower = &self->followers[node];
    const struct pairs_peer *peer = &self->pairs->peers[node];
    return !follower->acknowledged || follower->match < self->last || follower->stable < self->stable ||
           follower->learner || follower->read < self->read_sequence ||
           (peer->incarnation != 0 &&
            (follower->incarnation != peer->incarnation || follower->defections != peer->their_defections));
}

/* Ever more seldom where no answer comes, and not at all to a node that is not heard: its next beat brings this up
 * again. */
static uint64_t resend_at(const struct paxos *self, uint16_t node)
{
    const struct paxos_follower *follower = &self->followers[node];
    if (follower->unanswered == UNANSWERED_MAX && self->pairs->peers[node].silent)
        return UINT64_MAX;
    if (relay__way(self, node) != 0)
        return relay__due(self, node);
    uint64_t patience = self->options.resend_ns << follower->unanswered;
    if (follower->match < follower->large)
        patience += follower->large_bytes * LARGE_BYTE_NS;
    return follower->sent_ns + patience;
}

void feed__answered(struct paxos *self, const struct paxos_message *message)
{
    struct paxos_follower *follower = &self->followers[message->from];
    follower->unanswered = 0;
    follower->served = follower->served && follower->match < self->stable;
    follower->far = follower->far && !follower->served && follower->match < self->stable;
    relay__answered(self, message->from);
    if (follower->match >= follower->next)
        follower->next = follower->match + 1;
    if (follower->probing || !message->granted) {
        /* It says where it stands: go on from there. */
        uint64_t next = (message->received < self->last ? message->received : self->last) + 1;
        if (follower->probing || next < follower->next)
            follower->next = next > follower->match ? next : follower->match + 1;
        follower->probing = follower->paging = false;
    }
    if (message->received + 1 >= follower->next)
        follower->paging = false;
}

/* It waits for its turn, and nothing that was sent is unanswered. */
static bool waits_for_turn(const struct paxos_follower *follower)
{
    return follower->paced && !in_flight(follower);
}

/* When it is to hear what it could not see from entries. Times rise along the log, so an entry closes what lies before
 * it; only a time that was closed behind the last one must be told. */
static uint64_t news_at(const struct paxos *self, const struct paxos_follower *follower)
{
    if (follower->sent_stable < self->stable)
        return follower->sent_ns + STABLE_NEWS_NS;
    /* Never to one that lacks entries: this would put off, again and again, that they are sent anew. */
    if (follower->sent_closed < self->closed_time && self->closed_time > self->last_time &&
        follower->match >= self->last)
        return follower->sent_ns + CLOSED_NEWS_NS;
    return UINT64_MAX;
}

void feed__tick(struct step *step)
{
    struct paxos *self = step->self;
    uint64_t audience = members__audience(self);
    feed__meet_new(self, audience);
    for (uint64_t rest = audience; rest != 0; rest &= rest - 1) {
        uint16_t node = (uint16_t)__builtin_ctzll(rest);
        struct paxos_follower *follower = &self->followers[node];
        bool waits = waits_for_turn(follower), lacking = wanting(self, node);
        if (waits && step->now >= turn_at(self, node)) {
            feed__node(step, node);
        } else if (lacking && !waits && step->now >= resend_at(self, node)) {
            /* Lost, or not yet answered: ask where it stands; its answer sets next right. Who does not answer is sent
             * no values, and who lags gets no page, and nobody a large entry, twice because a disk or a network is
             * slow. */
            bool first = !follower->probing && !follower->snapshot && follower->match >= self->stable &&
                         follower->match >= follower->large && follower->received <= follower->match;
            if (!follower->probing)
                follower->next = follower->match + 1;
            relay__failed(step, node);
            follower->large = 0;
            follower->probing = true;
            follower->flight_bytes = 0;
            follower->unanswered += follower->unanswered < UNANSWERED_MAX;
            feed__accept(step, node, first);
        } else if (step->now >= news_at(self, follower)) {
            feed__accept(step, node, false);
        }
    }
}

uint64_t feed__next_tick(const struct paxos *self)
{
    uint64_t next = UINT64_MAX;
    for (uint64_t rest = members__audience(self); rest != 0; rest &= rest - 1) {
        uint16_t node = (uint16_t)__builtin_ctzll(rest);
        const struct paxos_follower *follower = &self->followers[node];
        uint64_t due = UINT64_MAX;
        if (waits_for_turn(follower))
            due = turn_at(self, node);
        else if (wanting(self, node))
            due = resend_at(self, node);
        if (news_at(self, follower) < due)
            due = news_at(self, follower);
        next = due < next ? due : next;
    }
    return next;
}
