/* Delta codecs of pools: patches on their way through a lambda's functions. The reactor hands them over and goes on;
 * threads of their own wait for the code, and make what the log keeps of the outcome. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/system/thread.h"
#include "core/versions/delta.h"
#include "node/lambda/lambda_env.h"
#include "protocol/query/query.h"
#include "protocol/stored_type.h"

#define THREADS_MAX   16u
#define ALIKE_MAX     4u /* of them work for the same codec, so that one which hangs holds up its own patches alone */
#define WAIT_MS_MAX   5000u            /* a thread may wait half of it for a shard: a node that stops waits for that */
#define ROW_NS        (50 * NS_PER_MS) /* so long the first patch of a row waits for others behind it */
#define DIFFERING_MAX 256u             /* those that are at work hold two values each */

struct codecs_thread {
    pthread_t id;
    struct node__codecs *codecs;
    const struct node__coding *at; /* under the lock; NULL: it is idle */
};

struct node__codecs {
    struct node__lambdas *lambdas;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct node__coding *first, **last; /* that wait for a thread */
    struct codecs_thread threads[THREADS_MAX];
    unsigned count;
    atomic_bool stopping;
    _Atomic(struct node__coding *) over; /* to be taken by the reactor */
    struct differing *differing;         /* the reactor's */
    unsigned differing_count;
};

/* What is asked of a codec. */
struct node__coding {
    struct node__coding *next;
    const char *codec;                                                    /* its name */
    void (*work)(struct node__codecs *self, struct node__coding *coding); /* on a thread of its own */
    void (*done)(struct node__codecs *self, struct node__coding *coding); /* on the reactor */
    void (*free)(struct node__coding *coding);                            /* instead of it, when the node ends */
};

/* ---- Threads ---- */

/* Has its codec a thread to spare? */
static bool may_begin(const struct node__codecs *self, const struct node__coding *coding)
{
    unsigned alike = 0;
    for (unsigned i = 0; i < self->count; i++) {
        const struct node__coding *at = self->threads[i].at;
        alike += at != NULL && at->work == coding->work && strcmp(at->codec, coding->codec) == 0;
    }
    return alike < ALIKE_MAX;
}

/* The first one that may begin. */
static struct node__coding *take(struct node__codecs *self)
{
    struct node__coding **at = &self->first, *coding;
    while (*at != NULL && !may_begin(self, *at))
        at = &(*at)->next;
    coding = *at;
    if (coding == NULL)
        return NULL;
    *at = coding->next;
    if (self->last == &coding->next)
        self->last = at;
    return coding;
}

static void *serve(void *arg)
{
    struct codecs_thread *thread = arg;
    struct node__codecs *self = thread->codecs;
    thread_runs_user_code();
    pthread_mutex_lock(&self->lock);
    while (!atomic_load(&self->stopping)) {
        struct node__coding *coding = take(self);
        if (coding == NULL) {
            pthread_cond_wait(&self->wake, &self->lock);
            continue;
        }
        thread->at = coding;
        pthread_mutex_unlock(&self->lock);
        coding->work(self, coding);
        pthread_mutex_lock(&self->lock);
        thread->at = NULL;
        pthread_cond_signal(&self->wake); /* one that is like it may begin, and this thread may find another first */
        pthread_mutex_unlock(&self->lock);
        coding->next = atomic_load(&self->over);
        while (!atomic_compare_exchange_weak(&self->over, &coding->next, coding))
            continue;
        lambda_env__wake(self->lambdas);
        pthread_mutex_lock(&self->lock);
    }
    pthread_mutex_unlock(&self->lock);
    return NULL;
}

/* A thread more where those that are idle have something to do already. */
static void add_thread(struct node__codecs *self)
{
    unsigned idle = 0;
    for (unsigned i = 0; i < self->count; i++)
        idle += self->threads[i].at == NULL;
    for (const struct node__coding *each = self->first; each != NULL && idle > 0; each = each->next)
        idle--;
    if (idle > 0 || self->count == THREADS_MAX)
        return;
    struct codecs_thread *thread = &self->threads[self->count];
    *thread = (struct codecs_thread){.codecs = self};
    if (pthread_create(&thread->id, NULL, serve, thread) == 0)
        self->count++;
}

/* False: there is no thread. */
static bool give(struct node__codecs *self, struct node__coding *coding)
{
    coding->next = NULL;
    pthread_mutex_lock(&self->lock);
    if (!atomic_load(&self->stopping) && may_begin(self, coding))
        add_thread(self);
    bool taken = self->count > 0;
    if (taken) {
        *self->last = coding;
        self->last = &coding->next;
        pthread_cond_signal(&self->wake);
    }
    pthread_mutex_unlock(&self->lock);
    return taken;
}

enum sluice_status codecs__create(struct node__lambdas *lambdas)
{
    struct node__codecs *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->lambdas = lambdas;
    self->last = &self->first;
    pthread_mutex_init(&self->lock, NULL);
    pthread_cond_init(&self->wake, NULL);
    lambdas->codecs = self;
    return SLUICE_OK;
}

void codecs__stop(struct node__codecs *self)
{
    if (self == NULL)
        return;
    pthread_mutex_lock(&self->lock);
    atomic_store(&self->stopping, true);
    pthread_cond_broadcast(&self->wake);
    pthread_mutex_unlock(&self->lock);
    for (unsigned i = 0; i < self->count; i++)
        pthread_join(self->threads[i].id, NULL);
    self->count = 0;
}

static void free_all(struct node__coding *list)
{
    while (list != NULL) {
        struct node__coding *next = list->next;
        list->free(list);
        list = next;
    }
}

void codecs__destroy(struct node__codecs *self)
{
    if (self == NULL)
        return;
    free_all(self->first);
    free_all(atomic_load(&self->over));
    pthread_cond_destroy(&self->wake);
    pthread_mutex_destroy(&self->lock);
    free(self);
}

void codecs__round(struct node__codecs *self)
{
    if (atomic_load(&self->over) == NULL)
        return;
    struct node__coding *list = atomic_exchange(&self->over, NULL), *next;
    for (; list != NULL; list = next) {
        next = list->next;
        list->done(self, list);
    }
}

/* ---- Patches ---- */

struct patching {
    struct node__coding coding;
    struct host_coding *patches;
    char lambda[LAMBDA_NAME_BYTES_MAX + 1];
};

/* False: those behind it are to be asked for anew, by themselves: the codec may be slow, or dead, because of this one.
 */
static bool apply(struct node__codecs *self, const struct patching *patching, struct host_coded *item,
                  struct slice *value)
{
    const struct lambda_coding coding = {.key = patching->patches->key,
                                         .content_type = patching->patches->content_type,
                                         .value = *value,
                                         .other = item->patch,
                                         .stopped = &self->stopping};
    char words[512] = "";
    item->status = lambda_host_code(self->lambdas->host, patching->lambda, &coding, &item->value, words, sizeof(words));
    if (item->status != SLUICE_OK) {
        bool refused = item->status == SLUICE_UNPROCESSABLE;
        item->words = strdup(words);
        if (item->status == SLUICE_INTERNAL || item->status == SLUICE_DEADLINE)
            item->status = SLUICE_UNPROCESSABLE; /* it would end the same again */
        else if (item->status == SLUICE_UNAVAILABLE)
            item->status = SLUICE_CLOSED; /* libsluice asks again: UNAVAILABLE would speak of the quorum */
        return refused;
    }
    const struct slice made = {item->value->data, item->value->size};
    item->crc = crc32c(made.data, made.size);
    item->codec = delta_make(*value, made, &item->delta);
    *value = made;
    return true;
}

static void patching_work(struct node__codecs *self, struct node__coding *coding)
{
    const struct patching *patching = (const struct patching *)coding;
    struct host_coding *patches = patching->patches;
    struct slice value = patches->value;
    const uint64_t until_ns = clock_monotonic_ns() + ROW_NS;
    uint32_t done = 0;
    bool more = true;
    while (more && done < patches->count && (done == 0 || clock_monotonic_ns() < until_ns))
        more = apply(self, patching, &patches->items[done++], &value);
    host_coding_cut(patches, done);
}

static void patching_free(struct node__coding *coding)
{
    struct patching *patching = (struct patching *)coding;
    host_coding_free(patching->patches);
    free(patching);
}

static void patching_done(struct node__codecs *self, struct node__coding *coding)
{
    struct patching *patching = (struct patching *)coding;
    host_coded(self->lambdas->node->host, patching->patches);
    free(patching);
}

void codecs__patch(void *arg, struct host_coding *patches)
{
    struct node *node = arg;
    const struct map *map = node__map(node);
    const struct map_pool *pool = map == NULL ? NULL : map_pool_of(map, patches->key.data, patches->key.size);
    struct patching *patching = calloc(1, sizeof(*patching));
    const char *why = "the node has no memory or threads for the delta codec; nothing was applied, try again";
    if (pool == NULL || pool->delta_lambda == NULL) {
        why = "the pool names no lambda as its delta codec any more";
    } else if (patching != NULL && !node->lambdas->closed) {
        patching->coding = (struct node__coding){
            .codec = patching->lambda, .work = patching_work, .done = patching_done, .free = patching_free};
        patching->patches = patches;
        snprintf(patching->lambda, sizeof(patching->lambda), "%s", pool->delta_lambda);
        if (give(node->lambdas->codecs, &patching->coding))
            return;
    }
    free(patching);
    host_coding_cut(patches, 1);
    patches->items[0].status = SLUICE_CLOSED;
    patches->items[0].words = strdup(why);
    host_coded(node->host, patches);
}

/* ---- Differences ---- */

/* One value, held. */
struct reading {
    struct sluice_get request;
    enum sluice_status status;
    struct sluice_object object;
    struct sluice_value *value;
    struct inner_call *call;
};

static void got(void *arg, const struct sluice_answer *answer)
{
    struct reading *reading = arg;
    reading->status = answer->status;
    if (answer->status == SLUICE_OK) {
        reading->object = answer->objects[0];
        reading->value = answer->objects[0].value == NULL ? NULL : sluice_value_ref(answer->objects[0].value);
    }
    inner_done(reading->call);
}

static void start_get(struct sluice_client *client, struct inner_call *call)
{
    struct reading *reading = call->arg;
    reading->call = call;
    sluice_get(client, &reading->request, got, reading);
}

static bool read_one(const struct node__codecs *self, struct reading *reading)
{
    return inner_run(self->lambdas->inner, start_get, reading) && reading->status == SLUICE_OK &&
           reading->value != NULL;
}

struct differing {
    struct node__coding coding;
    struct differing *next;
    struct fabric_link *link; /* NULL: who asked has gone */
    struct wire_header header;
    uint64_t until_ns;
    char lambda[LAMBDA_NAME_BYTES_MAX + 1]; /* "": the pool has no codec of its own */
    struct wire_record record;              /* version 0: there is none */
    const char *type;
    char own_type[WIRE_CONTENT_TYPE_BYTES_MAX + 1]; /* the object's, where there is no patch */
    char stored_type[WIRE_STORED_TYPE_BYTES_MAX];   /* `type`, with the object's labels */
    struct buf *patch;
    struct query query;
    char texts[]; /* of the query */
};

/* Fills in `stored_type`, and returns its size. */
static uint16_t store_type(struct differing *differing, const struct sluice_object *object)
{
    const struct stored_type type = {.type = differing->type,
                                     .type_size = strlen(differing->type),
                                     .labels = object->labels,
                                     .labels_size = object->labels_size};
    char whole[WIRE_STORED_TYPE_BYTES_MAX], scratch[WIRE_STORED_TYPE_BYTES_MAX];
    size_t size = stored_type_size(&type);
    stored_type_put(&type, whole);
    const char *shown = stored_type_shown(whole, &size, differing->header.flags, scratch);
    memcpy(differing->stored_type, shown, size);
    return (uint16_t)size;
}

/* Does the codec's own `apply` make the value of it, to the last byte? Whoever goes on from another one would never
 * come back. */
static bool leads_there(struct node__codecs *self, const struct differing *differing, const struct lambda_coding *asked)
{
    struct lambda_coding coding = *asked;
    struct buf *made = NULL;
    char words[512];
    coding.diff = false;
    coding.other = (struct slice){differing->patch->data, differing->patch->size};
    bool good =
        lambda_host_code(self->lambdas->host, differing->lambda, &coding, &made, words, sizeof(words)) == SLUICE_OK &&
        made->size == asked->other.size && memcmp(made->data, asked->other.data, made->size) == 0;
    buf_unref(made);
    return good;
}

/* By the pool's codec where that can, else by one of the store's. */
static const char *differ(struct node__codecs *self, struct differing *differing, const struct reading *from,
                          const struct reading *to)
{
    static const char *const types[] = {
        [WIRE_CODEC_APPEND] = "application/vnd.sluice.append", [WIRE_CODEC_ZSTD] = "application/zstd"};
    const struct lambda_coding coding = {.diff = true,
                                         .key = differing->query.key,
                                         .content_type = {to->object.content_type, to->object.content_type_size},
                                         .value = {from->object.data, from->object.data_size},
                                         .other = {to->object.data, to->object.data_size},
                                         .stopped = &self->stopping,
                                         .until_ns = differing->until_ns};
    char words[512];
    if (differing->lambda[0] != '\0' && lambda_host_code(self->lambdas->host, differing->lambda, &coding,
                                                         &differing->patch, words, sizeof(words)) == SLUICE_OK) {
        if (differing->patch->size <= to->object.data_size / 2 && leads_there(self, differing, &coding))
            return "application/vnd.sluice.delta";
        buf_unref(differing->patch);
        differing->patch = NULL;
    }
    return types[delta_make(coding.value, coding.other, &differing->patch)];
}

static struct sluice_call call_for(const struct differing *differing)
{
    uint64_t now = clock_monotonic_ns();
    return (struct sluice_call){
        .timeout_ms = differing->until_ns > now ? (uint32_t)((differing->until_ns - now) / NS_PER_MS) + 1 : 1,
        .after_ns = differing->header.after,
        .admin = (differing->header.flags & WIRE_FLAG_ADMIN) != 0};
}

/* Numbers begin anew when a shard has lost its memory. */
static bool is_of(const struct reading *reading, uint64_t epoch)
{
    return (reading->object.epoch < 2 ? 1 : reading->object.epoch) == (epoch < 2 ? 1 : epoch);
}

static void differing_work(struct node__codecs *self, struct node__coding *coding)
{
    struct differing *differing = (struct differing *)coding;
    const struct query *query = &differing->query;
    struct reading to = {.request = {.call = call_for(differing),
                                     .key = query->key.data,
                                     .key_size = query->key.size,
                                     .version = query->get.by_version ? query->get.version : 0,
                                     .at_ns = query->timed ? query->at : 0,
                                     .by_object_time = query->by_event_time,
                                     .stable = (differing->header.flags & WIRE_FLAG_STABLE) != 0}};
    struct reading from = {
        .request = {.key = query->key.data, .key_size = query->key.size, .version = query->get.since, .stable = true}};
    if (read_one(self, &to) && is_of(&to, query->get.since_epoch)) {
        const struct sluice_object *object = &to.object;
        from.request.call = call_for(differing);
        if (object->version == query->get.since) {
            snprintf(differing->own_type, sizeof(differing->own_type), "%.*s", (int)object->content_type_size,
                     object->content_type);
            differing->type = differing->own_type;
        } else if (read_one(self, &from) && is_of(&from, query->get.since_epoch)) {
            differing->type = differ(self, differing, &from, &to);
        }
        if (differing->type != NULL)
            differing->record = (struct wire_record){
                .flags =
                    (uint16_t)((differing->patch == NULL ? 0u : WIRE_RECORD_VALUE | WIRE_RECORD_PATCH) |
                               (object->late ? WIRE_RECORD_LATE : 0u) | (object->restored ? WIRE_RECORD_RESTORED : 0u)),
                .key_size = (uint16_t)query->key.size,
                .content_type_size = store_type(differing, object),
                .value_size = (uint32_t)object->size,
                .carried_size = differing->patch == NULL ? 0 : differing->patch->size,
                .shard = object->shard,
                .operation = object->operation,
                .version = object->version,
                .revision = object->revision,
                .epoch = object->epoch,
                .time = object->time_ns,
                .object_time = object->object_time_ns};
    }
    sluice_value_unref(from.value);
    sluice_value_unref(to.value);
}

static void differing_free(struct node__coding *coding)
{
    struct differing *differing = (struct differing *)coding;
    buf_unref(differing->patch);
    free(differing);
}

static void differing_done(struct node__codecs *self, struct node__coding *coding)
{
    struct differing *differing = (struct differing *)coding, **at = &self->differing;
    struct host *host = self->lambdas->node->host;
    while (*at != differing)
        at = &(*at)->next;
    *at = differing->next;
    self->differing_count--;
    if (differing->link != NULL && differing->record.version != 0)
        host_reply_record(host, differing->link, &differing->header, &differing->record, differing->query.key.data,
                          differing->stored_type, differing->patch);
    else if (differing->link != NULL)
        host_reply(host, differing->link, &differing->header, SLUICE_UNPROCESSABLE, 0, NULL, 0);
    differing_free(coding);
}

void codecs__link_down(struct node__codecs *self, const struct fabric_link *link)
{
    for (struct differing *differing = self->differing; differing != NULL; differing = differing->next)
        if (differing->link == link)
            differing->link = NULL;
}

void codecs__difference(struct node__codecs *self, struct fabric_link *link, const struct wire_header *header,
                        const void *body)
{
    struct node *node = self->lambdas->node;
    struct query query;
    const char *why = "malformed";
    enum sluice_status status = query_decode(header->type, body, header->body_size, &query, &why);
    if (status != SLUICE_OK) {
        host_reply(node->host, link, header, status, 0, why, strlen(why));
        return;
    }
    struct differing *differing =
        self->differing_count >= DIFFERING_MAX ? NULL : calloc(1, sizeof(*differing) + query_texts_size(&query));
    if (differing != NULL) {
        const struct map *map = node__map(node);
        const struct map_pool *pool = map == NULL ? NULL : map_pool_of(map, query.key.data, query.key.size);
        uint64_t timeout_ms =
            header->timeout_ms == 0 || header->timeout_ms > WAIT_MS_MAX ? WAIT_MS_MAX : header->timeout_ms;
        differing->coding = (struct node__coding){
            .codec = differing->lambda, .work = differing_work, .done = differing_done, .free = differing_free};
        differing->link = link;
        differing->header = *header;
        differing->until_ns =
            clock_monotonic_ns() + timeout_ms * NS_PER_MS / 2; /* the value may have to follow whole */
        if (pool != NULL && pool->delta_lambda != NULL)
            snprintf(differing->lambda, sizeof(differing->lambda), "%s", pool->delta_lambda);
        differing->query = query_copy(&query, differing->texts);
        if (give(self, &differing->coding)) {
            differing->next = self->differing;
            self->differing = differing;
            self->differing_count++;
            return;
        }
    }
    free(differing);
    host_reply(node->host, link, header, SLUICE_UNPROCESSABLE, 0, NULL, 0);
}
