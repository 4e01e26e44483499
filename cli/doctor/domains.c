/* Failure domains: would the loss of one zone or host cost a shard, or the cluster map, its quorum? */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

#define NODES_MAX   64
#define DOMAINS_MIN 3 /* with fewer, one of them holds at least half of any set of replicas */

struct domain {
    const char *name, *zone; /* host names need to be unique only within a zone */
    uint64_t nodes;
};

/* The storage nodes, grouped by one label. */
struct domains {
    const char *label, *check;
    struct domain items[NODES_MAX];
    size_t count;
    uint64_t unlabelled;
};

static void add_node(struct domains *self, const json_t *node)
{
    const json_t *labels = json_object_get(node, "labels");
    const char *name = member_text(labels, self->label), *zone = member_text(labels, LABEL_ZONE);
    const uint64_t bit = node_bit(member_number(node, "id"));
    if (*name == '\0') {
        self->unlabelled |= member_is(node, "membership", "up") ? bit : 0;
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        struct domain *known = &self->items[i];
        if (strcmp(known->name, name) == 0 &&
            (*zone == '\0' || *known->zone == '\0' || strcmp(known->zone, zone) == 0)) {
            known->nodes |= bit;
            return;
        }
    }
    if (self->count < NODES_MAX)
        self->items[self->count++] = (struct domain){.name = name, .zone = zone, .nodes = bit};
}

/* The nodes of the replicas that are "wanted", or that are a "member". */
static uint64_t replicas_that_are(const json_t *shard, const char *flag)
{
    uint64_t nodes = 0;
    size_t i;
    const json_t *replica;
    json_array_foreach(json_object_get(shard, "replicas"), i, replica)
    {
        if (json_is_true(json_object_get(replica, flag)))
            nodes |= node_bit(member_number(replica, "node"));
    }
    return nodes;
}

static bool holds_half(const struct domain *domain, uint64_t replicas)
{
    return replicas != 0 && 2 * __builtin_popcountll(replicas & domain->nodes) >= __builtin_popcountll(replicas);
}

/* Sets `lasting` if the desired placement has the problem, and not only the current voters. A pool with one or two
 * replicas tolerates no failure wherever they are, so it is not reported. */
static bool depends_on(const json_t *shard, const struct domain *domain, bool *lasting)
{
    const uint64_t wanted = replicas_that_are(shard, "wanted");
    if (__builtin_popcountll(wanted) < DOMAINS_MIN)
        return false;
    *lasting = *lasting || holds_half(domain, wanted);
    return holds_half(domain, wanted) || holds_half(domain, replicas_that_are(shard, "member"));
}

static void advise(struct findings *out, const struct domains *all, bool lasting)
{
    if (!lasting)
        findings_advise(out, "Replicas are moving. Wait until `sluice cluster` shows no learner.");
    else if (all->count < DOMAINS_MIN)
        findings_advise(out, "To tolerate the loss of a %s, spread the storage nodes over three %s.", all->label,
                        all->check);
    else
        findings_advise(out,
                        "Add nodes that match the pool's selector to other %s, until each %s can hold fewer than half "
                        "of the replicas.",
                        all->check, all->label);
}

static void check_domain(struct findings *out, const json_t *status, const struct domains *all,
                         const struct domain *domain)
{
    const json_t *shards = json_object_get(status, "shards"), *shard;
    const char *pool = "";
    bool lasting = false;
    size_t i, affected = 0;
    json_array_foreach(shards, i, shard)
    {
        if (depends_on(shard, domain, &lasting) && affected++ == 0)
            pool = member_text(shard, "pool");
    }
    const bool map = depends_on(json_object_get(status, "map_group"), domain, &lasting);
    if (!map && affected == 0)
        return;
    struct bytes what = {0};
    if (map)
        cli_must_status(bytes_printf(&what, "the cluster map%s", affected > 0 ? " and " : ""));
    if (affected > 0)
        cli_must_status(bytes_printf(&what, "%zu of %zu shards (the first in pool %s)", affected,
                                     json_array_size(shards), *pool != '\0' ? pool : "/"));
    /* A cluster in a single zone, or on a single host, is not meant to outlive it. */
    findings_add(out, all->count == 1 ? FINDING_NOTE : FINDING_WARNING, all->check,
                 "without %s %s (%s), %s would have no quorum", all->label, domain->name,
                 nodes_text(domain->nodes).text, cli_text(&what));
    advise(out, all, lasting);
    bytes_free(&what);
}

static void check_label(struct findings *out, const json_t *status, const char *label, const char *check)
{
    struct domains all = {.label = label, .check = check};
    size_t i;
    const json_t *node;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        if (!member_is(node, "role", "compute") && !member_is(node, "membership", "gone"))
            add_node(&all, node);
    }
    if (all.count == 0)
        return;
    if (all.unlabelled != 0) {
        findings_add(out, FINDING_WARNING, check, "the label %s is missing on %s, so replicas may share a %s unnoticed",
                     label, nodes_text(all.unlabelled).text, label);
        findings_advise(out, "Restart each with --label %s=NAME.", label);
    }
    for (i = 0; i < all.count; i++)
        check_domain(out, status, &all, &all.items[i]);
    if (all.count >= DOMAINS_MIN)
        findings_pass(out, check, "pools of three or more replicas tolerate the loss of any one of the %zu %s",
                      all.count, check);
}

void doctor_check_domains(struct findings *out, const json_t *status)
{
    check_label(out, status, LABEL_ZONE, "zones");
    check_label(out, status, LABEL_HOST, "hosts");
}
