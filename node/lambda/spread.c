/* Runs of lambdas that one node does for another: this one asks (struct asking), or is asked (struct visit). A replica
 * that is asked has the event itself, and runs the lambda once it has got there. Any other node is sent the event. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/client.h"
#include "core/versions/step.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/errand.h"

#define LAG_NS    (250 * NS_PER_MS) /* so long a run waits for the replica to get to its event */
#define SILENT_NS (3 * NS_PER_S)    /* the link to a frozen or cut-off node stays up */

/* ---- Asking ---- */

static uint64_t answering(const struct node *node)
{
    uint64_t nodes = 0;
    for (size_t i = 0; i < node->member_count; i++) {
        const struct node__member *member = &node->members[i];
        if (member->link != NULL && (member->heard_ns == 0 || node->round_ns < member->heard_ns + SILENT_NS))
            nodes |= UINT64_C(1) << member->id;
    }
    return nodes;
}

void spread__look(struct node *node)
{
    if (node->lambdas != NULL && node->lambdas->answering != answering(node))
        lambdas__peers_changed(node);
}

void spread__peers(struct node__lambdas *self)
{
    const struct map *map = node__map(self->node);
    self->answering = answering(self->node);
    if (map == NULL || self->closed)
        return;
    lambda_host_reach(self->host, map, self->answering);
    for (const struct node__feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        const struct map_shard *shard = map_shard_find(map, feed->group);
        if (lambda_placement(feed->lambda) == LAMBDA_SPREAD && shard != NULL)
            lambda_feed_peers(feed->sink, map_wanted(shard) & self->answering);
        else if (lambda_placement(feed->lambda) != LAMBDA_ALL && shard != NULL)
            lambda_feed_peers(feed->sink, map_loaders(map, "") & map_selected(map, map->pools[shard->pool].selector) &
                                              self->answering);
    }
}

struct asking {
    struct inner_call call;
    struct node__lambdas *self;
    struct lambda_errand what; /* with a reference to its request */
};

static void ran(void *arg, const struct sluice_answer *answer)
{
    struct asking *errand = arg;
    struct node__lambdas *self = errand->self;
    const struct sluice_object *effects = answer->object_count == 1 ? answer->objects : NULL;
    /* Without an answer from there it is not the lambda that failed. */
    enum sluice_status status =
        effects == NULL && answer->status == SLUICE_UNPROCESSABLE ? SLUICE_UNAVAILABLE : answer->status;
    pthread_mutex_lock(&self->host_lock);
    if (self->host_open)
        lambda_host_ran(self->host, errand->what.ticket, status, effects == NULL ? NULL : effects->data,
                        effects == NULL ? 0 : effects->data_size);
    pthread_mutex_unlock(&self->host_lock);
    buf_unref(errand->what.request);
    free(errand);
}

static void start(struct sluice_client *client, struct inner_call *call)
{
    struct asking *errand = call->arg;
    sluice__lambda_run(client, errand->what.node, errand->what.shard, errand->what.request->data,
                       errand->what.request->size, errand->what.timeout_ms, ran, errand);
}

bool spread__run(void *arg, const struct lambda_errand *what)
{
    struct node__lambdas *self = arg;
    struct asking *errand = malloc(sizeof(*errand));
    if (errand == NULL)
        return false;
    errand->call = (struct inner_call){.start = start, .arg = errand};
    errand->self = self;
    errand->what = *what;
    (void)buf_ref(what->request);
    if (inner_post(self->inner, &errand->call))
        return true;
    buf_unref(what->request);
    free(errand);
    return false;
}

/* ---- Being asked ---- */

struct node__visit {
    struct node__visit *next;
    struct node__visit *next_over;
    struct node__lambdas *self;
    struct fabric_link *link; /* NULL: who asked has gone */
    struct wire_header header;
    uint64_t until_ns;
    struct versions_fetch *fetch; /* of its event */
    bool running;                 /* or over */
    enum sluice_status status;
    uint8_t *answer;
    size_t answer_size;
    struct wire_lambda_run run;
    struct run_origin origin;
    struct wire_run_terms terms;
    char name[LAMBDA_NAME_BYTES_MAX + 1];
    const char *key, *content_type, *value; /* in `texts` */
    char texts[];
};

static void reply(const struct node__visit *visit, enum sluice_status status, const void *body, size_t size)
{
    if (visit->link != NULL)
        host_reply(visit->self->node->host, visit->link, &visit->header, status, 0, body, size);
}

static void visit_free(struct node__visit *visit)
{
    versions_fetch_release(visit->fetch);
    free(visit->answer);
    free(visit);
}

/* Any thread: the reactor takes it from the list in its next round. */
static void over(void *arg, enum sluice_status status, const void *body, size_t size)
{
    struct node__visit *visit = arg;
    struct node__lambdas *self = visit->self;
    visit->status = status;
    visit->answer = size == 0 ? NULL : malloc(size);
    if (visit->answer != NULL) {
        visit->answer_size = size;
        memcpy(visit->answer, body, size);
    } else if (size > 0) {
        visit->status = SLUICE_MEMORY;
    }
    visit->next_over = atomic_load(&self->visits_over);
    while (!atomic_compare_exchange_weak(&self->visits_over, &visit->next_over, visit))
        continue;
    lambda_env__wake(self);
}

/* The event as this replica has it. AGAIN: not yet. */
static enum sluice_status find_event(struct node__visit *visit, struct version *out)
{
    struct host *host = visit->self->node->host;
    const struct wire_lambda_run *run = &visit->run;
    struct versions *versions = host_group_versions(host, visit->header.shard);
    uint64_t epoch = 0;
    if (versions == NULL || !host_group_has(host, visit->header.shard, &epoch) || epoch != run->epoch)
        return SLUICE_STALE_MAP;
    if (versions_applied(versions, NULL) < run->revision || !versions_step_begin(versions, visit->fetch))
        return SLUICE_AGAIN;
    const struct slice key = {visit->key, run->key_size};
    enum sluice_status status = versions_by_version(versions, key, run->version, true, out);
    (void)versions_step_end(versions, &visit->fetch);
    if (status != SLUICE_OK)
        return status;
    if (out->revision == run->revision && out->operation == run->operation)
        return SLUICE_OK;
    version_release(out);
    return SLUICE_CONFLICT;
}

/* An event of a trigger pool came along. */
static struct version carried_event(const struct node__visit *visit)
{
    const struct wire_lambda_run *run = &visit->run;
    return (struct version){.key = visit->key,
                            .key_size = run->key_size,
                            .content_type = visit->content_type,
                            .content_type_size = run->content_type_size,
                            .value = visit->value,
                            .value_size = run->value_size,
                            .version = run->version,
                            .time = run->time,
                            .object_time = run->object_time,
                            .operation = run->operation};
}

static enum sluice_status begin(struct node__visit *visit)
{
    struct version event;
    enum sluice_status status = SLUICE_OK;
    if (visit->run.revision == 0)
        event = carried_event(visit);
    else
        status = find_event(visit, &event);
    if (status != SLUICE_OK)
        return status;
    visit->running = true;
    status = lambda_host_run(visit->self->host, visit->name, visit->run.lambda, visit->header.shard, visit->run.epoch,
                             &event, &visit->origin, &visit->terms, over, visit);
    if (visit->run.revision != 0)
        version_release(&event);
    return status;
}

/* Begins those whose event has come; replies to those that are over. */
void spread__round(struct node__lambdas *self)
{
    if (self->visits == NULL)
        return;
    uint64_t now = clock_monotonic_ns();
    for (struct node__visit *done = atomic_exchange(&self->visits_over, NULL), *next; done != NULL; done = next) {
        next = done->next_over;
        reply(done, done->status, done->answer, done->answer_size);
        struct node__visit **at = &self->visits;
        while (*at != done)
            at = &(*at)->next;
        *at = done->next;
        visit_free(done);
    }
    for (struct node__visit **at = &self->visits; *at != NULL;) {
        struct node__visit *visit = *at;
        enum sluice_status status = visit->running ? SLUICE_OK : begin(visit);
        if (status == SLUICE_OK || (status == SLUICE_AGAIN && now < visit->until_ns)) {
            at = &visit->next;
            continue;
        }
        const char *text = sluice_status_text(status);
        reply(visit, status == SLUICE_UNPROCESSABLE ? SLUICE_INTERNAL : status, text, strlen(text));
        *at = visit->next;
        visit_free(visit);
    }
}

static bool sizes_good(const struct wire_lambda_run *run, size_t size)
{
    return (run->reserved & WIRE_LAMBDA_RUN_ORIGIN) != 0 &&
           size == sizeof(*run) + sizeof(struct run_origin) + (size_t)run->name_size + run->key_size +
                       run->content_type_size + run->value_size &&
           run->name_size > 0 && run->name_size <= LAMBDA_NAME_BYTES_MAX && run->key_size > 0 &&
           run->key_size <= WIRE_KEY_BYTES_MAX && run->content_type_size <= WIRE_STORED_TYPE_BYTES_MAX &&
           run->value_size <= WIRE_EVENT_BYTES_MAX;
}

static void serve_errand(struct node__lambdas *self, struct fabric_link *link, const struct wire_header *header,
                         const void *body)
{
    struct node__visit *visit = malloc(sizeof(*visit));
    struct buf *request = buf_dup(body, header->body_size);
    enum sluice_status status = SLUICE_MEMORY;
    if (visit != NULL && request != NULL) {
        *visit =
            (struct node__visit){.next = self->visits, .self = self, .link = link, .header = *header, .running = true};
        status = lambda_host_run_errand(self->host, header->shard, request, over, visit);
    }
    buf_unref(request);
    if (status == SLUICE_OK) {
        self->visits = visit;
        return;
    }
    free(visit);
    host_reply(self->node->host, link, header, status, 0, NULL, 0);
}

void spread__serve(struct node__lambdas *self, struct fabric_link *link, const struct wire_header *header,
                   const void *body)
{
    if (errand_is(body, header->body_size)) {
        serve_errand(self, link, header, body);
        return;
    }
    struct wire_lambda_run run = {0};
    struct wire_run_terms terms;
    size_t size = header->body_size;
    if (header->body_size >= sizeof(run))
        memcpy(&run, body, sizeof(run));
    if (!run_terms_take(body, &size, &terms) || !sizes_good(&run, size)) {
        static const char text[] = "the event of this remote invocation is malformed";
        host_reply(self->node->host, link, header, SLUICE_INVALID, 0, text, sizeof(text) - 1);
        return;
    }
    size -= sizeof(run) + run.name_size;
    const char *texts = (const char *)body + sizeof(run);
    struct node__visit *visit = calloc(1, sizeof(*visit) + size + 1);
    if (visit == NULL) {
        host_reply(self->node->host, link, header, SLUICE_MEMORY, 0, NULL, 0);
        return;
    }
    visit->self = self;
    visit->link = link;
    visit->header = *header;
    visit->run = run;
    visit->terms = terms;
    visit->until_ns = clock_monotonic_ns() + LAG_NS;
    memcpy(visit->name, texts, run.name_size);
    memcpy(visit->texts, texts + run.name_size, size);
    visit->key = visit->texts;
    visit->content_type = visit->key + run.key_size;
    visit->value = visit->content_type + run.content_type_size;
    memcpy(&visit->origin, visit->value + run.value_size, sizeof(visit->origin));
    visit->next = self->visits;
    self->visits = visit; /* looked at by the end of the round */
}

void spread__link_down(struct node__lambdas *self, const struct fabric_link *link)
{
    for (struct node__visit *visit = self->visits; visit != NULL; visit = visit->next)
        if (visit->link == link)
            visit->link = NULL;
}

void spread__free(struct node__lambdas *self)
{
    while (self->visits != NULL) {
        struct node__visit *next = self->visits->next;
        visit_free(self->visits);
        self->visits = next;
    }
}
