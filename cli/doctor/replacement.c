/* Whether dead nodes are replaced, and what prevents that. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"
#include "core/base/clock.h"

#define CHECK "replace"

/* Adds a shard to those that have this obstacle. */
static void add_obstacle(json_t *obstacles, const char *text, json_t *shard)
{
    if (json_object_get(obstacles, text) == NULL)
        json_object_set_new(obstacles, text, json_array());
    json_array_append(json_object_get(obstacles, text), shard);
}

static void read_activities(struct findings *out, const json_t *node, json_t *obstacles)
{
    size_t i;
    const json_t *activity;
    json_array_foreach(json_object_get(node, "activities"), i, activity)
    {
        const char *text = member_text(activity, "waits_for");
        if (!member_is(activity, "kind", "replacement"))
            continue;
        if (json_object_get(activity, "shard") != NULL)
            add_obstacle(obstacles, text, json_object_get(activity, "shard"));
        else
            findings_add(out, FINDING_OK, CHECK, "to move replicas, node %lld waits for %s", member_number(node, "id"),
                         text);
    }
}

/* No leader reports these. */
static void find_shards_without_quorum(const json_t *status, uint64_t dead, json_t *obstacles)
{
    size_t i, k;
    const json_t *shard, *replica;
    json_array_foreach(json_object_get(status, "shards"), i, shard)
    {
        char text[sizeof(struct nodes_text) + 32];
        uint64_t nodes = 0;
        json_array_foreach(json_object_get(shard, "replicas"), k, replica)
        {
            nodes |= node_bit(member_number(replica, "node")) & dead;
        }
        (void)snprintf(text, sizeof(text), "a quorum, to replace %s", nodes_text(nodes).text);
        if (nodes != 0 && member_is(shard, "state", "no_quorum"))
            add_obstacle(obstacles, text, json_object_get(shard, "id"));
    }
}

static void report_obstacle(struct findings *out, const char *text, const json_t *shards)
{
    struct bytes ids = {0};
    const size_t count = json_array_size(shards);
    for (size_t i = 0; i < count; i++)
        cli_must_status(
            bytes_printf(&ids, "%s%lld", i > 0 ? ", " : "", (long long)json_integer_value(json_array_get(shards, i))));
    findings_add(out, FINDING_WARNING, CHECK, "shard%s %s need%s %s", count == 1 ? "" : "s", cli_text(&ids),
                 count == 1 ? "s" : "", text);
    findings_advise(out, "Bring the node back, or provide what is missing; the replicas then move by themselves.");
    bytes_free(&ids);
}

static void report_node(struct findings *out, const json_t *node)
{
    const long long id = member_number(node, "id");
    if (member_is(node, "absence", "returned")) {
        findings_add(out, FINDING_NOTE, CHECK, "node %lld has returned after it counted as dead", id);
        findings_advise(out, "It gets its share of the replicas once it has stayed up for --replace-after.");
    } else if (member_is(node, "absence", "dead") && member_is(node, "membership", "gone")) {
        findings_add(out, FINDING_WARNING, CHECK, "node %lld is dead, and other nodes have taken its replicas", id);
        findings_advise(out, "Start it and it rejoins, or give it up with `sluice cluster remove %lld`.", id);
    } else if (member_is(node, "absence", "dead")) {
        findings_add(out, FINDING_WARNING, CHECK, "node %lld is dead, and some replicas have not moved off it", id);
        findings_advise(out, "`sluice cluster` shows the moves. The cluster map needs three running storage nodes.");
    }
}

void doctor_check_replacement(struct findings *out, const json_t *status)
{
    json_t *obstacles = cli_must(json_object());
    const json_t *node, *shards, *setting = NULL;
    const char *text;
    uint64_t dead = 0;
    size_t i;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        if (member_number(node, "id") == member_number(status, "map_leader"))
            setting = json_object_get(node, "replace_after_ms");
        if (member_is(node, "absence", "dead"))
            dead |= node_bit(member_number(node, "id"));
        report_node(out, node);
        read_activities(out, node, obstacles);
    }
    find_shards_without_quorum(status, dead, obstacles);
    json_object_foreach(obstacles, text, shards) report_obstacle(out, text, shards);
    json_decref(obstacles);
    if (json_is_null(setting)) {
        findings_pass(out, CHECK, "dead nodes are not replaced; the nodes' --replace-after turns that on");
    } else if (setting != NULL) {
        char duration[DURATION_TEXT_BYTES];
        duration_format((uint64_t)json_integer_value(setting) * NS_PER_MS, duration);
        findings_pass(out, CHECK, "a node counts as dead after %s, and none does", duration);
    }
}
