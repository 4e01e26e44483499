/* Graphs: each stage that differs from what runs is tried and kept, then one change of the map names them all. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/grants__.h"
#include "client/lambda/graph_check.h"
#include "client/lambda/lambda__.h"
#include "client/lambda/triggers__.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/graph/graph.h"
#include "protocol/lambda/graph/graph_time.h"
#include "protocol/lambda/graph/stages.h"

#define SETTLE_NS       (2 * NS_PER_S) /* so long an answer waits until the nodes have loaded the stages */
#define SETTLE_EVERY_NS (50 * NS_PER_MS)

struct graph_job {
    struct job job;
    struct change change;
    struct gather gather;
    struct timer again;
    struct job *preparing; /* a stage, while that is under way */
    struct graph *graph;
    size_t at;          /* the vertex that is looked at */
    json_t *stages;     /* of the change */
    json_t *identities; /* of the stages by vertex, from a backup; NULL: the map chooses them */
    json_t *backfilled; /* likewise the records of their backfills */
    json_t *learned;    /* and what the nodes have noted of them, as in a STAGES_CHANGE */
    json_t *warning;    /* about the first stage whose backfill drops unfinished work; NULL: none */
    struct graph_check check;
    uint64_t settled_by_ns;
};

static void graph_deinit(struct job *job)
{
    struct graph_job *self = (struct graph_job *)job;
    if (self->preparing != NULL)
        self->preparing->done = job__nothing;
    timer__stop(&job->client->timers, &self->again);
    change__deinit(&self->change);
    gather__deinit(&self->gather);
    graph_destroy(self->graph);
    json_decref(self->stages);
    json_decref(self->identities);
    json_decref(self->backfilled);
    json_decref(self->learned);
    json_decref(self->warning);
}

/* --- What is there --- */

/* What one wants to know of a stage at a glance; the lambda's own document has the rest. */
static const char *const counted[] = {"events", "runs",   "failures", "parked",  "effects",
                                      "queued", "run_ns", "lag_ns",   "refused", "skipped"};

static json_t *stage_json(const struct gather *gather, const char *vertex, const struct map_lambda *lambda)
{
    static const char *const said[] = {"name", "version", "sha256", "state", "error"};
    json_t *whole = lambda__json(gather, lambda), *stage = json_pack("{s:s}", "vertex", vertex);
    for (size_t i = 0; i < sizeof(said) / sizeof(said[0]); i++)
        json_object_set(stage, said[i], json_object_get(whole, said[i]));
    for (size_t i = 0; i < sizeof(counted) / sizeof(counted[0]); i++)
        json_object_set(stage, counted[i], json_object_get(whole, counted[i]));
    json_decref(whole);
    return stage;
}

/* Of a vertex whose lambda was removed by force: what to do about that. */
static json_t *missing_json(const struct map *map, const char *graph, const struct graph_vertex *vertex,
                            const char *name)
{
    char words[512], upload[128] = "A lambda of that name exists again";
    if (map_lambda_find(map, vertex->lambda) == NULL)
        snprintf(upload, sizeof(upload), "Upload one of that name (sluice lambda put FILE --name %.48s --for-graphs)",
                 vertex->lambda);
    snprintf(
        words, sizeof(words),
        "its lambda, %.48s, was removed, so nothing runs here. %s; then apply the graph again: sluice graph show %s "
        "--json | sluice graph apply - --name %s",
        vertex->lambda, upload, graph, graph);
    json_t *stage = json_pack("{s:s, s:s, s:i, s:s, s:s}", "vertex", vertex->name, "name", name, "version", 0, "state",
                              "missing", "error", words);
    for (size_t i = 0; i < sizeof(counted) / sizeof(counted[0]); i++)
        json_object_set_new(stage, counted[i], json_integer(0));
    return stage;
}

/* What the stages of a graph on one node say of a vertex; NULL: nothing. Adds it to `total`. */
static json_t *node_time(const struct gather_node *node, const char *graph, const char *vertex,
                         struct graph_time *total)
{
    struct graph_time time = {0};
    size_t i;
    const json_t *entry;
    json_array_foreach((json_t *)node->json, i, entry)
    {
        const char *name = json_string_value(json_object_get(entry, "name"));
        if (name != NULL && graph_stage_of(graph, name))
            graph_time_add(&time, json_object_get(json_object_get(entry, "times"), vertex));
    }
    if (graph_time_count(&time) == 0)
        return NULL;
    json_t *document = graph_time_json(&time);
    graph_time_add(total, document);
    json_object_set_new(document, "node", json_integer(node->node));
    return document;
}

/* What went over each edge, and how long a step took. How far behind the reader at its end is counts for all edges that
 * lead there, and for what others write there: it has one queue. */
static json_t *flows_json(const struct gather *gather, const struct graph *graph, const char *name,
                          const json_t *stages)
{
    json_t *flows = json_array();
    for (size_t i = 0; i < graph->edge_count; i++) {
        const char *from = graph->vertices[graph->edges[i].from].name, *to = graph->vertices[graph->edges[i].to].name;
        char stage[GRAPH_STAGE_BYTES_MAX + 1];
        struct graph_time total = {0};
        graph_stage_name(name, from, stage);
        for (size_t k = 0; k < gather->count; k++)
            graph_time_add(&total,
                           json_object_get(json_object_get(lambda__entry(&gather->nodes[k], stage), "steps"), to));
        json_t *flow =
            json_pack("{s:s, s:s, s:I, s:I, s:I, s:n}", "from", from, "to", to, "count",
                      (json_int_t)graph_time_count(&total), "p50_ns", (json_int_t)graph_time_percentile(&total, 50),
                      "p99_ns", (json_int_t)graph_time_percentile(&total, 99), "lag_ns");
        json_t *histogram = graph_time_json(&total);
        json_object_set(flow, "buckets", json_object_get(histogram, "buckets"));
        json_decref(histogram);
        size_t k;
        const json_t *reader;
        json_array_foreach((json_t *)(uintptr_t)stages, k, reader)
        {
            if (strcmp(json_string_value(json_object_get(reader, "vertex")), to) == 0 &&
                json_integer_value(json_object_get(reader, "version")) > 0)
                json_object_set(flow, "lag_ns", json_object_get(reader, "lag_ns"));
        }
        json_array_append_new(flows, flow);
    }
    return flows;
}

/* How long events took from the first put to each vertex. By node too: who reads counters must know which of them began
 * anew. */
static json_t *times_json(const struct gather *gather, const struct graph *graph, const char *name)
{
    json_t *times = json_array();
    for (size_t i = 0; i < graph->vertex_count; i++) {
        const char *vertex = graph->vertices[i].name;
        struct graph_time total = {0};
        json_t *nodes = json_array();
        for (size_t k = 0; k < gather->count; k++) {
            json_t *its = node_time(&gather->nodes[k], name, vertex, &total);
            if (its != NULL)
                json_array_append_new(nodes, its);
        }
        if (graph_time_count(&total) > 0)
            json_array_append_new(times, json_pack("{s:s, s:I, s:I, s:I, s:O}", "vertex", vertex, "count",
                                                   (json_int_t)graph_time_count(&total), "p50_ns",
                                                   (json_int_t)graph_time_percentile(&total, 50), "p99_ns",
                                                   (json_int_t)graph_time_percentile(&total, 99), "nodes", nodes));
        json_decref(nodes);
    }
    return times;
}

/* The document as it was put, with its name, its state, its stages, what goes over its edges, and how long it takes to
 * get through. */
static json_t *graph_json(const struct gather *gather, const struct map *map, const struct map_graph *entry)
{
    char error[GRAPH_ERROR_BYTES], name[GRAPH_STAGE_BYTES_MAX + 1];
    struct graph *graph = NULL;
    if (graph_parse(entry->name, entry->document, strlen(entry->document), &graph, error) != SLUICE_OK)
        return NULL;
    json_t *answer = json_pack("{s:s, s:s}", "name", entry->name, "state", "active"), *stages = json_array();
    const char *state = NULL;
    for (size_t i = 0; i < graph->vertex_count; i++) {
        graph_stage_name(entry->name, graph->vertices[i].name, name);
        const struct map_lambda *lambda = map_lambda_find(map, name);
        if (graph->vertices[i].lambda == NULL)
            continue;
        json_t *stage = lambda == NULL ? missing_json(map, entry->name, &graph->vertices[i], name)
                                       : stage_json(gather, graph->vertices[i].name, lambda);
        const char *its = json_string_value(json_object_get(stage, "state"));
        if (its != NULL)
            state = state == NULL ? its : lambda__worse_state(state, its);
        if (state != NULL)
            json_object_set_new(answer, "state", json_string(state));
        json_array_append_new(stages, stage);
    }
    json_object_update(answer, graph->document);
    json_object_set_new(answer, "stages", stages);
    json_object_set_new(answer, "times", times_json(gather, graph, entry->name));
    json_object_set_new(answer, "flows", flows_json(gather, graph, entry->name, stages));
    graph_destroy(graph);
    return answer;
}

static void statuses_known(struct gather *gather)
{
    struct graph_job *self = LIST__OF(gather, struct graph_job, gather);
    const struct map *map = self->job.client->map;
    if (self->job.name != NULL) {
        const struct map_graph *graph = grants__graph(&self->job, self->job.name);
        if (graph == NULL)
            job__fail(&self->job, SLUICE_NOT_FOUND, "there is no such graph");
        else
            job__answer_document(&self->job, graph_json(gather, map, graph));
        return;
    }
    json_t *list = json_array();
    for (size_t i = 0; i < map->graph_count; i++)
        if (grants_own_graph(self->job.grants, map, map->graphs[i].name))
            json_array_append_new(list, graph_json(gather, map, &map->graphs[i]));
    job__answer_document(&self->job, json_pack("{s:o}", "graphs", list));
}

static void gather_statuses(struct graph_job *self, void (*done)(struct gather *gather))
{
    self->gather.prompt = true;
    if (!gather__start(&self->gather, &self->job, WIRE_LAMBDA_STATUS, NULL, 0, done))
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
}

static void get_go(struct job *job)
{
    struct graph_job *self = (struct graph_job *)job;
    bool missing = self->job.name != NULL && grants__graph(job, self->job.name) == NULL;
    if (missing && change__renew(&self->change, job, get_go))
        return;
    if (missing)
        job__fail(job, SLUICE_NOT_FOUND, "there is no such graph");
    else if (self->job.name == NULL && job->client->map->graph_count == 0)
        job__answer_document(job, json_pack("{s:[]}", "graphs")); /* nobody need be asked */
    else
        gather_statuses(self, statuses_known);
}

void sluice_graph_get(struct sluice_client *client, const struct sluice_call *call, const char *name, sluice_done done,
                      void *arg)
{
    struct graph_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, graph_deinit);
    if (self != NULL)
        job__later(&self->job, get_go);
}

/* --- Delete --- */

static void delete_go(struct job *job)
{
    struct graph_job *self = (struct graph_job *)job;
    bool there = grants__graph(job, self->job.name) != NULL;
    if (there || job->grants == NULL)
        change__delete(&self->change, job, "graph_delete", self->job.name, there, delete_go);
    else if (!change__renew(&self->change, job, delete_go))
        job__fail(job, SLUICE_NOT_FOUND, "there is no such graph");
}

void sluice_graph_delete(struct sluice_client *client, const struct sluice_call *call, const char *name,
                         sluice_done done, void *arg)
{
    struct graph_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, graph_deinit);
    if (self != NULL)
        job__later(&self->job, delete_go);
}

/* --- Put --- */

static bool has_pending_triggers(const struct gather *gather, const struct map *map, const char *graph)
{
    for (size_t i = 0; i < map->lambda_count; i++)
        if (graph_stage_of(graph, map->lambdas[i].name) && triggers__pending(gather, map, &map->lambdas[i]))
            return true;
    return false;
}

/* Waits for a moment until the nodes have loaded the stages, so that who applies a graph sees whether that went well.
 */
static void settling(struct gather *gather)
{
    struct graph_job *self = LIST__OF(gather, struct graph_job, gather);
    const struct map *map = self->job.client->map;
    const struct map_graph *entry = map_graph_find(map, self->job.name);
    if (entry == NULL) {
        job__fail(&self->job, SLUICE_CONFLICT, "the graph was removed by another client meanwhile");
        return;
    }
    json_t *answer = graph_json(gather, map, entry);
    const char *state = json_string_value(json_object_get(answer, "state"));
    uint64_t now = clock_monotonic_ns();
    const bool pending = state != NULL && has_pending_triggers(gather, map, entry->name);
    const bool loading = state != NULL && strcmp(state, "loading") == 0;
    if (pending ? !triggers__can_wait(&self->job) : !loading || now >= self->settled_by_ns) {
        if (pending)
            json_object_set_new(answer, "state", json_string(lambda__worse_state(state, "loading")));
        (void)json_object_set(answer, "warning", self->warning);
        job__answer_document(&self->job, answer);
        return;
    }
    json_decref(answer);
    timer__set(&self->job.client->timers, &self->again, now + SETTLE_EVERY_NS);
}

static void settle_again(struct timer *timer)
{
    gather_statuses(LIST__OF(timer, struct graph_job, again), settling);
}

static void put_shows(struct job *job)
{
    struct graph_job *self = (struct graph_job *)job;
    uint64_t by = clock_monotonic_ns() + SETTLE_NS;
    self->settled_by_ns = by < job->deadline_ns ? by : job->deadline_ns - NS_PER_MS;
    gather_statuses(self, settling);
}

static void put_done(struct ask *ask, const struct reply *reply)
{
    struct graph_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__when_changed(&self->job, put_shows);
    else
        job__fail_reply(&self->job, reply);
}

/* Ends the job where a stage watches what is not its vertex's: the drawing would not be what happens. */
static bool check_watch(struct graph_job *self, int kind, const char *text)
{
    if (graph_check_watch(&self->check, self->graph, self->at, kind, text))
        return true;
    job__fail(&self->job, SLUICE_UNPROCESSABLE, self->check.error);
    return false;
}

static void next_stage(struct graph_job *self);

static void prepared(void *arg, const struct sluice_answer *answer)
{
    struct graph_job *self = arg;
    const struct graph_vertex *vertex = &self->graph->vertices[self->at];
    char words[CLIENT_DETAIL_BYTES];
    self->preparing = NULL;
    if (answer->status != SLUICE_OK) {
        snprintf(words, sizeof(words), "vertices[%zu], \"%s\": %s", self->at, vertex->name, answer->detail);
        job__fail(&self->job, answer->status, words);
        return;
    }
    json_t *stage = json_loads(answer->json, 0, NULL);
    size_t i;
    const json_t *watch;
    json_array_foreach(json_object_get(stage, "watches"), i, watch)
    {
        if (check_watch(self, (int)json_integer_value(json_object_get(watch, "kind")),
                        json_string_value(json_object_get(watch, "pattern"))))
            continue;
        json_decref(stage);
        return;
    }
    const char *drops = json_string_value(json_object_get(stage, "drops"));
    if (drops != NULL && self->warning == NULL)
        self->warning = json_sprintf("vertex %s: %s", vertex->name, drops);
    (void)json_object_del(stage, "drops");
    bool good = json_object_set_new(stage, "image", json_string(vertex->lambda)) == 0 &&
                json_array_append(self->stages, stage) == 0;
    json_decref(stage);
    if (!good) {
        job__fail(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
        return;
    }
    self->at++;
    next_stage(self);
}

/* A restored stage has no record of its backfill, but the graph's document has. */
static bool had_backfill(const struct graph_job *self, const struct graph_vertex *vertex)
{
    const struct map_graph *entry = map_graph_find(self->job.client->map, self->job.name);
    json_auto_t *former = entry != NULL ? json_loads(entry->document, 0, NULL) : NULL;
    return graph_check_same_backfill(former, vertex);
}

/* What the vertex changes in the manifest of its lambda. A backfill or an identity that the stage already has is left
 * out, so that applying a graph again does not repeat the backfill. NULL: out of memory. */
static json_t *overrides_of(const struct graph_job *self, const struct graph_vertex *vertex,
                            const struct map_lambda *image, const struct map_lambda *stage,
                            const struct lambda_options *options)
{
    json_t *order = json_object_get(vertex->json, "order"), *from = json_object_get(vertex->json, "from");
    json_t *identity = json_object_get(self->identities, vertex->name);
    json_t *pins = json_object_get(vertex->json, LAMBDA_PINS);
    uint64_t from_ns = 0;
    /* Restored versions are not events, so a restore does not start a backfill either. */
    if (self->identities != NULL || (stage != NULL && lambda__read_from(from, &from_ns) && from_ns == stage->from_ns &&
                                     lambda_pins_match(pins, stage->pins)))
        from = pins = NULL;
    if (from != NULL && stage != NULL && stage->from_ns == 0 && had_backfill(self, vertex))
        from = pins = NULL;
    if (stage != NULL && json_is_string(identity) && strtoull(json_string_value(identity), NULL, 10) == stage->identity)
        identity = NULL;
    json_t *overrides = json_pack("{s:o, s:O*, s:O*, s:O*, s:O*}", "order",
                                  order != NULL ? json_incref(order) : json_string(map_lambda_order(image)), "from",
                                  from, LAMBDA_PINS, pins, "identity", identity, "backfilled",
                                  identity != NULL ? json_object_get(self->backfilled, vertex->name) : NULL);
    if (stages_copy_learned(overrides, json_object_get(self->learned, vertex->name)) &&
        lambda_options_write(options, true, overrides))
        return overrides;
    json_decref(overrides);
    return NULL;
}

static bool has_overrides(const struct map_lambda *stage, const json_t *overrides)
{
    json_t *present = json_pack("{s:s}", "order", map_lambda_order(stage));
    bool same = lambda_options_write(&stage->options, true, present) && json_equal(present, overrides);
    json_decref(present);
    return same;
}

/* Does the vertex run already what the document says? */
static bool runs(const struct map_lambda *stage, const struct map_lambda *image, const struct graph_vertex *vertex,
                 const json_t *overrides)
{
    return stage != NULL && stage->image != NULL && strcmp(stage->image, vertex->lambda) == 0 &&
           strcmp(stage->sha256, image->sha256) == 0 && strcmp(stage->config, vertex->config) == 0 &&
           strcmp(stage->placement, image->placement) == 0 && strcmp(stage->isolation, image->isolation) == 0 &&
           permissions_equal(stage->permissions, image->permissions) && has_overrides(stage, overrides);
}

static void send_put(struct graph_job *self)
{
    char *text = graph_text(self->graph);
    json_t *document = json_pack("{s:s, s:s, s:s}", "change", "graph_put", "name", self->job.name, "document",
                                 text == NULL ? "" : text);
    if (text == NULL || json_object_set(document, "stages", self->stages) != 0) {
        json_decref(document);
        document = NULL;
    }
    if (!change__send(&self->change, &self->job, document, put_done))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
    free(text);
}

/* One at a time: a node tries few at once, and the first that is refused ends it. */
static void next_stage(struct graph_job *self)
{
    const struct map *map = self->job.client->map;
    for (; self->at < self->graph->vertex_count; self->at++) {
        const struct graph_vertex *vertex = &self->graph->vertices[self->at];
        char name[GRAPH_STAGE_BYTES_MAX + 1], words[CLIENT_DETAIL_BYTES];
        if (vertex->lambda == NULL)
            continue;
        graph_stage_name(self->job.name, vertex->name, name);
        const struct map_lambda *image = grants__lambda(&self->job, vertex->lambda),
                                *stage = map_lambda_find(map, name);
        if (image == NULL || image->image != NULL) {
            snprintf(words, sizeof(words),
                     image == NULL
                         ? "vertices[%zu].lambda: there is no lambda \"%.48s\"; upload it first"
                         : "vertices[%zu].lambda: \"%.48s\" is a stage of a graph; name the uploaded lambda instead",
                     self->at, vertex->lambda);
            job__fail(&self->job, SLUICE_UNPROCESSABLE, words);
            return;
        }
        struct lambda_options options = image->options;
        graph_stage_options(self->graph, vertex, &options);
        json_t *overrides = overrides_of(self, vertex, image, stage, &options);
        if (overrides == NULL) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
            return;
        }
        if (!runs(stage, image, vertex, overrides)) {
            uint64_t now = clock_monotonic_ns();
            uint64_t left_ms = self->job.deadline_ns > now ? (self->job.deadline_ns - now) / NS_PER_MS : 0;
            const struct sluice_call call = {.timeout_ms = left_ms == 0 ? 1 : (uint32_t)left_ms, .admin = true};
            self->job.deadline_ns += lambda_options_upload_ns(&options);
            self->preparing =
                lambda__prepare(&self->job, &call, vertex->lambda, name, vertex->config, overrides, prepared, self);
            json_decref(overrides);
            if (self->preparing == NULL)
                job__fail(&self->job, SLUICE_BUSY, "too many calls are in flight; nothing was changed, try again");
            return;
        }
        json_decref(overrides);
        for (size_t i = 0; i < stage->watch_count; i++)
            if (!check_watch(self, stage->watches[i].kind, stage->watches[i].pattern))
                return;
        json_array_append_new(self->stages, json_pack("{s:s, s:I, s:s}", "name", name, "version",
                                                      (json_int_t)stage->version, "image", vertex->lambda));
    }
    send_put(self);
}

static bool has_lambda(const struct graph *graph)
{
    for (size_t i = 0; i < graph->vertex_count; i++)
        if (graph->vertices[i].lambda != NULL)
            return true;
    return false;
}

static void put_go(struct job *job)
{
    struct graph_job *self = (struct graph_job *)job;
    char words[256];
    if (change__renew(&self->change, job, put_go))
        return;
    if (grants__graph(job, job->name) != map_graph_find(job->client->map, job->name))
        job__fail(
            job, SLUICE_CONFLICT,
            "a graph that this token does not own has this name; names are shared by all teams, so choose another");
    else if (job->grants != NULL && !has_lambda(self->graph))
        job__fail(job, SLUICE_UNPROCESSABLE, "a graph belongs to the owner of its lambdas, so it needs at least one");
    else if (map_option_admit(job->client->map, self->graph->needs_options, words, sizeof(words)) == SLUICE_OK)
        next_stage(self);
    else if (!change__await_nodes(job, put_go))
        job__fail(job, SLUICE_UNPROCESSABLE, words);
}

/* What was answered can be put again. Where there is nothing to be stripped the text stays as it came, so that words on
 * it name the right line. */
static enum sluice_status read_graph(struct graph_job *self, const char *name, const char *text,
                                     char error[GRAPH_ERROR_BYTES])
{
    json_t *answer = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    char *document = NULL;
    self->identities = json_incref(json_object_get(answer, "identities"));
    if (json_object_get(answer, "stages") != NULL || self->identities != NULL) {
        self->backfilled = json_incref(json_object_get(answer, "backfilled"));
        self->learned = json_incref(json_object_get(answer, STAGES_OUTPUTS));
        json_object_del(answer, "backfilled");
        json_object_del(answer, STAGES_OUTPUTS);
        json_object_del(answer, "identities");
        graph_strip(answer);
        document = json_dumps(answer, JSON_COMPACT);
    }
    json_decref(answer);
    if (document != NULL)
        text = document;
    enum sluice_status status = graph_parse(name, text, strlen(text), &self->graph, error);
    free(document);
    return status;
}

void sluice_graph_put(struct sluice_client *client, const struct sluice_call *call, const char *name,
                      const char *document_json, sluice_done done, void *arg)
{
    char error[GRAPH_ERROR_BYTES];
    struct graph_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, graph_deinit);
    if (self == NULL)
        return;
    self->again.fire = settle_again;
    self->stages = json_array();
    enum sluice_status status = read_graph(self, name, document_json, error);
    if (status != SLUICE_OK)
        job__refuse(&self->job, status, "%s", error);
    else if (self->stages == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    else
        job__later(&self->job, put_go);
}
