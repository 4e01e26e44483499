/* The first start of a node in a running cluster. As a client it learns which cluster that is and where its nodes are.
 * A new node asks the members to take it in. A node that is a member already has lost its data directory, and is
 * rebuilt. */
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice.h"
#include "core/base/address.h"
#include "node/node__.h"
#include "protocol/map/barrier.h"
#include "protocol/map/generation.h"
#include "protocol/text/hex.h"

#define JOIN_NS   (30 * NS_PER_S)
#define ASK_MS    2000u
#define ADD_MS    10000u /* waits for a commit, perhaps on slow disks */
#define RETRY_MS  100u
#define SEEDS_MAX (NODE_FOUNDERS_MAX * NODE_ADDRESSES_MAX)

struct answer {
    bool done;
    enum sluice_status status;
    char detail[400];
    json_t *json;
};

static void answered(void *arg, const struct sluice_answer *answer)
{
    struct answer *self = arg;
    self->done = true;
    self->status = answer->status;
    snprintf(self->detail, sizeof(self->detail), "%s", answer->detail == NULL ? "" : answer->detail);
    self->json = answer->json == NULL ? NULL : json_loads(answer->json, 0, NULL);
}

static void wait_for(struct sluice_client *client, const struct answer *answer)
{
    for (sluice_process(client); !answer->done; sluice_process(client)) {
        struct pollfd watched = {.fd = sluice_fd(client), .events = POLLIN};
        uint64_t timeout = sluice_timeout_ns(client);
        if (timeout > 100 * NS_PER_MS)
            timeout = 100 * NS_PER_MS;
        const struct timespec limit = {.tv_nsec = (long)timeout};
        if (sluice_arm(client))
            (void)ppoll(&watched, 1, &limit, NULL);
    }
}

/* Where the others can reach this node: what --peer says of it, or else what it listens on. */
static enum sluice_status own_addresses(struct node *self, char *error, size_t error_size)
{
    struct node__member *own = members__find(self, self->options.id);
    for (size_t i = 0; own->address_count == 0 && i < self->options.listen_count; i++) {
        const char *address = self->options.listen[i];
        size_t size = strlen(address);
        if (address_is_wildcard(address) || (size > 2 && strcmp(address + size - 2, ":0") == 0)) {
            snprintf(
                error, error_size,
                "other nodes cannot reach this node at %s: give a reachable address with --advertise tcp:HOST:PORT",
                address);
            return SLUICE_INVALID;
        }
    }
    for (size_t i = 0; own->address_count == 0 && i < self->options.listen_count && i < NODE_ADDRESSES_MAX; i++)
        if (members__add_address(own, self->options.listen[i]) != SLUICE_OK)
            return SLUICE_MEMORY;
    return SLUICE_OK;
}

static char *request(const struct node__member *own, bool compute)
{
    json_t *addresses = json_array();
    for (size_t i = 0; i < own->address_count; i++)
        json_array_append_new(addresses, json_string(own->addresses[i]));
    json_t *document = json_pack("{s:i, s:o, s:[i, i], s:s}", "node", (int)own->id, "addresses", addresses, "levels",
                                 (int)MAP_LEVEL_MIN, (int)MAP_LEVEL, "role", map_role_name(compute));
    char *text = document == NULL ? NULL : json_dumps(document, JSON_COMPACT);
    json_decref(document);
    return text;
}

static enum sluice_status learn_node(struct node *self, const json_t *node)
{
    json_int_t id = json_integer_value(json_object_get(node, "id"));
    const char *incarnation = json_string_value(json_object_get(node, "incarnation"));
    const char *membership = json_string_value(json_object_get(node, "membership"));
    if (id < 1 || id >= PAIRS_NODES_MAX || (membership != NULL && strcmp(membership, "gone") == 0))
        return SLUICE_OK;
    struct node__member *member = members__make(self, (uint16_t)id);
    if (member == NULL)
        return SLUICE_MEMORY;
    if (member->id == self->options.id) {
        /* A number that was in use before: its count of starts goes on, past those that the map was never told of. */
        uint64_t last = incarnation == NULL ? 0 : strtoull(incarnation, NULL, 10);
        if (last > self->identity.incarnation)
            self->identity.incarnation = last;
        if (last > 0 || self->identity.rebuild)
            self->identity.incarnation = rebuild__incarnation_above(self->identity.incarnation);
        return SLUICE_OK;
    }
    const char *role = json_string_value(json_object_get(node, "role"));
    member->compute = role != NULL && strcmp(role, map_role_name(true)) == 0;
    if (member->address_count > 0)
        return SLUICE_OK; /* the options say where it is */
    size_t i;
    const json_t *address;
    json_array_foreach(json_object_get(node, "addresses"), i, address)
    {
        if (json_is_string(address) && members__add_address(member, json_string_value(address)) != SLUICE_OK)
            return SLUICE_MEMORY;
    }
    return SLUICE_OK;
}

static enum sluice_status learn(struct node *self, const json_t *cluster)
{
    const char *hex = json_string_value(json_object_get(cluster, "cluster"));
    enum sluice_status status = SLUICE_OK;
    size_t i;
    const json_t *node;
    self->identity.joined = (uint64_t)json_integer_value(json_object_get(cluster, "map_epoch"));
    self->identity.incarnation = generation_floor((uint64_t)json_integer_value(json_object_get(cluster, "generation")));
    if (hex == NULL || strlen(hex) != 32 || !hex_read(hex, self->identity.cluster, sizeof(self->identity.cluster)))
        return SLUICE_INVALID;
    json_array_foreach(json_object_get(cluster, "nodes"), i, node)
    {
        if (status == SLUICE_OK)
            status = learn_node(self, node);
    }
    return status;
}

static struct sluice_options client_of(const struct node *self, const char *const *nodes, size_t count, char *why,
                                       size_t why_size)
{
    return (struct sluice_options){
        .size = sizeof(struct sluice_options),
        .nodes = nodes,
        .node_count = count,
        .tls = {self->options.tls_ca, self->options.tls_certificate, self->options.tls_key},
        .trust_verbs_network = self->options.trust_verbs_network,
        .verbs_traffic_class = self->options.verbs_traffic_class,
        .error = why,
        .error_size = why_size,
    };
}

enum sluice_status join__look(const struct node *self, const char *const *nodes, size_t count, uint32_t timeout_ms,
                              json_t **cluster, char *why, size_t why_size)
{
    const struct sluice_options options = client_of(self, nodes, count, why, why_size);
    const struct sluice_call call = {.timeout_ms = timeout_ms, .admin = true};
    struct sluice_client *client = NULL;
    struct answer seen = {0};
    enum sluice_status status = sluice_open(&options, &client);
    if (status != SLUICE_OK)
        return status;
    sluice_cluster(client, &call, answered, &seen);
    wait_for(client, &seen);
    sluice_close(client);
    if (seen.status != SLUICE_OK)
        snprintf(why, why_size, "%s", seen.detail);
    *cluster = seen.json;
    return seen.status;
}

/* The addresses of --join, or else of the other initial members. */
static size_t seeds_of(const struct node *self, const char *out[SEEDS_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < self->options.join_count && count < SEEDS_MAX; i++)
        out[count++] = self->options.join[i];
    for (size_t i = 0; self->options.join_count == 0 && i < self->member_count; i++)
        for (size_t k = 0; self->members[i].id != self->options.id && k < self->members[i].address_count; k++)
            if (count < SEEDS_MAX)
                out[count++] = self->members[i].addresses[k];
    return count;
}

static const json_t *node_in(const json_t *cluster, uint16_t id)
{
    const json_t *nodes = json_object_get(cluster, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++)
        if (json_integer_value(json_object_get(json_array_get(nodes, i), "id")) == id)
            return json_array_get(nodes, i);
    return NULL;
}

static bool says(const json_t *object, const char *name, const char *value)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL && strcmp(text, value) == 0;
}

bool join__owner_runs(const struct node *self, uint16_t owner)
{
    const char *seeds[SEEDS_MAX];
    char why[256], hex[33];
    json_t *cluster = NULL;
    size_t count = seeds_of(self, seeds);
    hex_write(self->identity.cluster, sizeof(self->identity.cluster), hex);
    bool runs = count > 0 && join__look(self, seeds, count, ASK_MS, &cluster, why, sizeof(why)) == SLUICE_OK &&
                says(cluster, "cluster", hex) && json_is_true(json_object_get(node_in(cluster, owner), "reachable"));
    json_decref(cluster);
    return runs;
}

enum sluice_status join__check_releases(const struct node *self, char *error, size_t error_size)
{
    const char *seeds[SEEDS_MAX];
    char why[256], hex[33];
    json_auto_t *cluster = NULL;
    const size_t count = seeds_of(self, seeds);
    hex_write(self->identity.cluster, sizeof(self->identity.cluster), hex);
    if (count == 0 || join__look(self, seeds, count, ASK_MS, &cluster, why, sizeof(why)) != SLUICE_OK ||
        !says(cluster, "cluster", hex))
        return SLUICE_OK;
    return barrier__admits(self, cluster, error, error_size) ? SLUICE_OK : SLUICE_VERSION;
}

/* Has a node begun a forced recovery that the map does not show yet? */
static bool recovering(const json_t *cluster)
{
    const json_t *nodes = json_object_get(cluster, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++)
        if (json_integer_value(json_object_get(json_array_get(nodes, i), "generation")) >
            json_integer_value(json_object_get(cluster, "generation")))
            return true;
    return false;
}

static enum sluice_status look(struct sluice_client *client, struct answer *out)
{
    const struct sluice_call call = {.timeout_ms = ASK_MS, .admin = true};
    json_decref(out->json);
    *out = (struct answer){0};
    sluice_cluster(client, &call, answered, out);
    wait_for(client, out);
    if (out->status != SLUICE_OK)
        return SLUICE_AGAIN;
    snprintf(out->detail, sizeof(out->detail), "the cluster is being recovered");
    return recovering(out->json) ? SLUICE_AGAIN : SLUICE_OK;
}

static enum sluice_status ask_in(struct node *self, struct sluice_client *client, struct answer *out)
{
    const struct sluice_call call = {.timeout_ms = ADD_MS, .admin = true};
    char *text = request(members__find(self, self->options.id), self->options.compute);
    if (text == NULL)
        return SLUICE_MEMORY;
    json_decref(out->json);
    *out = (struct answer){0};
    sluice_node_change(client, &call, "node_add", text, answered, out);
    wait_for(client, out);
    free(text);
    if (out->status == SLUICE_VERSION || out->status == SLUICE_INVALID)
        return out->status;
    return out->status == SLUICE_OK ? look(client, out) : SLUICE_AGAIN;
}

/* AGAIN: it may work later. The answer's detail says why not. */
static enum sluice_status enter(struct node *self, struct sluice_client *client, struct answer *answer)
{
    enum sluice_status status = look(client, answer);
    if (status != SLUICE_OK)
        return status;
    const json_t *own = node_in(answer->json, self->options.id);
    if (json_is_true(json_object_get(own, "reachable"))) {
        snprintf(answer->detail, sizeof(answer->detail),
                 "node %u is a member already and is running; give this node another --id, also to replace that one",
                 self->options.id);
        return SLUICE_CONFLICT;
    }
    if (!barrier__admits(self, answer->json, answer->detail, sizeof(answer->detail)))
        return SLUICE_VERSION;
    /* An old map would take it for a storage node. */
    if (self->options.compute && !says(own, "role", map_role_name(true)) &&
        json_integer_value(json_object_get(answer->json, "level")) < BARRIER_LEVEL) {
        snprintf(answer->detail, sizeof(answer->detail),
                 "a compute node can join once the cluster's upgrade is finished");
        return SLUICE_AGAIN;
    }
    self->identity.rebuild = says(own, "membership", "up") || says(own, "membership", "draining");
    if (self->identity.rebuild && !says(own, "role", map_role_name(self->options.compute))) {
        snprintf(answer->detail, sizeof(answer->detail),
                 "node %u has the role %s; start it with that role, give it another --id, or remove that node first",
                 self->options.id, map_role_name(!self->options.compute));
        return SLUICE_CONFLICT;
    }
    if (self->identity.rebuild)
        LOG_WARN("node",
                 "the data directory is empty, but node %u is a member of the cluster: it is rebuilt from replicas, "
                 "and does not vote until then",
                 self->options.id);
    else
        status = ask_in(self, client, answer);
    return status != SLUICE_OK ? status : learn(self, answer->json);
}

/* Each attempt has a client of its own: the first map that a client hears of decides which cluster it talks to. */
static enum sluice_status attempt(struct node *self, char *error, size_t error_size)
{
    const char *seeds[SEEDS_MAX];
    char why[256] = "";
    const struct sluice_options options = client_of(self, seeds, seeds_of(self, seeds), why, sizeof(why));
    struct sluice_client *client = NULL;
    struct answer answer = {0};
    enum sluice_status status = sluice_open(&options, &client);
    if (status != SLUICE_OK) {
        snprintf(error, error_size, "cannot contact the cluster to join: %s", why);
        return status;
    }
    status = enter(self, client, &answer);
    if (status != SLUICE_OK)
        snprintf(error, error_size, "the cluster at %s did not admit this node: %s", seeds[0], answer.detail);
    sluice_close(client);
    json_decref(answer.json);
    return status;
}

enum sluice_status join__ask(struct node *self, char *error, size_t error_size)
{
    /* An initial member has seen its cluster, and waits for it. An address given with --join may be wrong. */
    uint64_t until = self->options.join_count > 0 ? clock_monotonic_ns() + JOIN_NS : UINT64_MAX;
    char logged[256] = "";
    enum sluice_status status = own_addresses(self, error, error_size);
    if (status != SLUICE_OK)
        return status;
    while ((status = attempt(self, error, error_size)) == SLUICE_AGAIN) {
        if (clock_monotonic_ns() >= until)
            return SLUICE_UNAVAILABLE;
        if (strncmp(logged, error, sizeof(logged) - 1) != 0)
            LOG_WARN("node", "%s; trying again", error);
        snprintf(logged, sizeof(logged), "%s", error);
        if (node__cancelled(RETRY_MS))
            return SLUICE_CLOSED;
    }
    return status;
}
