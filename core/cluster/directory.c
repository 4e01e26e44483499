/* Checks that a peer runs on the data directory that this node last saw, and not on an older or cloned one.
 *
 * For each peer a node counts up a progress mark in its log: when they connect, and twice a second while entries are
 * applied. It reports the mark once that is durable, and the peer stores it. A directory whose mark is behind the
 * stored one has forgotten votes. The peer ignores such a node, and the node restarts to be rebuilt as a learner. The
 * count only moves while the peer accepts the node, so a stale node cannot catch up by restarting on its own.
 *
 * The report is the first message on a link. It also tells a node that the cluster was recovered without it. */
#include <stdio.h>
#include <string.h>

#include "core/cluster/participant__.h"
#include "protocol/map/generation.h"

#define MARK_EVERY_NS (500 * NS_PER_MS)

/* Frozen layout, little-endian. A later release may append fields. */
struct directory_report {
    uint64_t incarnation;
    struct host_mark mark;     /* the sender's, for the receiver */
    uint64_t your_incarnation; /* the highest that the sender knows of the receiver */
    struct host_mark your_mark;
    uint64_t survivors; /* of the recovery that started the sender's generation; 0: none, or not known */
};
_Static_assert(sizeof(struct directory_report) == 56, "frozen layout");

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static struct host_mark in_this_life(const struct participant *self, struct host_mark mark)
{
    return mark.life < self->options.life ? (struct host_mark){.life = self->options.life} : mark;
}

static struct host_mark own_mark(const struct participant *self, uint16_t node)
{
    return in_this_life(self, host_mark_durable(self->host, HOST_MARK_OWN, node));
}

static uint64_t known_incarnation(const struct participant *self, uint16_t node)
{
    const struct map *map = participant_map(self);
    const struct map_node *entry = map == NULL ? NULL : map_node_find(map, node);
    return larger(entry == NULL ? 0 : entry->incarnation, host_peer_incarnation(self->host, node));
}

static uint64_t survivors(const struct participant *self)
{
    const struct map *map = participant_map(self);
    bool current = map != NULL && map->recovery.generation == generation_of(self->options.incarnation);
    return current ? map->recovery.survivors : self->options.survivors;
}

void directory__report(struct participant *self, uint16_t node)
{
    const struct directory_report report = {
        .incarnation = self->options.incarnation,
        .mark = own_mark(self, node),
        .your_incarnation = known_incarnation(self, node),
        .your_mark = host_mark_latest(self->host, HOST_MARK_PEER, node),
        .survivors = survivors(self),
    };
    self->peers[node].reported = report.mark;
    participant_send(self, node, EXCHANGE_DIRECTORY, &report, sizeof(report));
}

static void advance_mark(struct participant *self, uint16_t node, uint64_t wait_ns)
{
    struct host_mark mark = in_this_life(self, host_mark_latest(self->host, HOST_MARK_OWN, node));
    mark.count++;
    host_mark_raise(self->host, HOST_MARK_OWN, node, mark, wait_ns);
    self->marks_unreported |= UINT64_C(1) << node;
}

static void restart(struct participant *self, struct participant_restart how)
{
    self->failed = true;
    self->env.restart(self->env.arg, &how);
}

static void meet_later_generation(struct participant *self, uint16_t from, const struct directory_report *report)
{
    uint64_t own = generation_of(self->options.incarnation);
    char words[240];
    if (report->survivors == 0)
        return; /* one of the survivors will tell */
    if ((report->survivors >> self->options.node & 1) != 0 &&
        generation_after(own, report->survivors) == generation_of(report->incarnation)) {
        restart(self, (struct participant_restart){.why = PARTICIPANT_SURVIVES, .survivors = report->survivors});
    } else if (participant_rebuilding(self)) {
        restart(self, (struct participant_restart){.why = PARTICIPANT_LEFT_OUT});
    } else {
        snprintf(words, sizeof(words),
                 "node %u says that the cluster was recovered without this node, whose data may hold writes that the "
                 "cluster lacks; to rejoin, move the data directory away and start again",
                 from);
        participant__fail(self, SLUICE_CONFLICT, words);
    }
}

static void refuse(struct participant *self, uint16_t node, const char *why)
{
    struct participant__peer *peer = &self->peers[node];
    if (peer->standing == PARTICIPANT_REFUSED)
        return;
    LOG_WARN("cluster", "node %u %s; its votes are ignored", node, why);
    peer->standing = PARTICIPANT_REFUSED;
    directory__report(self, node);
}

void directory__message(struct participant *self, uint16_t from, const void *data, size_t size)
{
    struct participant__peer *peer = &self->peers[from];
    struct directory_report report;
    if (size < sizeof(report) || self->failed || !peer->up)
        return;
    memcpy(&report, data, sizeof(report));
    if (generation_of(report.incarnation) != generation_of(self->options.incarnation)) {
        refuse(self, from, "is on the other side of a forced recovery");
        if (report.incarnation > self->options.incarnation)
            meet_later_generation(self, from, &report);
        return;
    }
    if (host_mark_before(own_mark(self, from), report.your_mark) ||
        self->options.incarnation < report.your_incarnation) {
        LOG_ERROR("cluster",
                  "node %u has seen a later state of this node: the data directory is an older copy or a clone; "
                  "restarting to rebuild it from replicas",
                  from);
        restart(self, (struct participant_restart){.why = PARTICIPANT_STALE,
                                                   .above = larger(report.your_incarnation, report.your_mark.life)});
        return;
    }
    if (host_mark_before(report.mark, host_mark_latest(self->host, HOST_MARK_PEER, from)) ||
        report.incarnation < known_incarnation(self, from)) {
        refuse(self, from, "runs on an older copy or a clone of its data directory");
        return;
    }
    host_mark_raise(self->host, HOST_MARK_PEER, from, report.mark,
                    peer->standing == PARTICIPANT_CHECKED ? 2 * MARK_EVERY_NS : 0);
    if (peer->standing == PARTICIPANT_UNCHECKED) {
        peer->standing = PARTICIPANT_CHECKED;
        peer->incarnation = report.incarnation;
        advance_mark(self, from, 0);
    }
}

void directory__tick(struct participant *self, uint64_t now)
{
    for (uint64_t rest = self->marks_unreported; rest != 0; rest &= rest - 1) {
        uint16_t node = (uint16_t)__builtin_ctzll(rest);
        bool checked = self->peers[node].standing == PARTICIPANT_CHECKED;
        if (checked && !host_mark_before(self->peers[node].reported, own_mark(self, node)))
            continue; /* not durable yet */
        self->marks_unreported &= ~(UINT64_C(1) << node);
        if (checked)
            directory__report(self, node);
    }
    if (now < self->mark_at_ns)
        return;
    self->mark_at_ns = now + MARK_EVERY_NS;
    struct host_figures figures;
    host_figures(self->host, &figures);
    if (figures.applied == self->applied_at_mark || self->marks_unreported != 0)
        return;
    self->applied_at_mark = figures.applied;
    for (uint16_t node = 1; node < PARTICIPANT_NODES; node++)
        if (self->peers[node].standing == PARTICIPANT_CHECKED)
            advance_mark(self, node, MARK_EVERY_NS);
}

uint64_t participant_checked(const struct participant *self, uint16_t node)
{
    return self->peers[node].standing == PARTICIPANT_CHECKED ? self->peers[node].incarnation : 0;
}
