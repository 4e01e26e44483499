/* Reads of one key: one version, or its history. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/large/large__.h"
#include "client/objects/objects__.h"
#include "client/objects/reads.h"
#include "protocol/backup/restored_order.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/progress.h"
#include "protocol/stored_type.h"

/* --- One version --- */

struct get_job {
    struct job job;
    struct ask ask;
    struct query *query;
    bool head;
    uint64_t since;   /* what came is to be a patch of that version, or nothing where it is the newest */
    sluice_done done; /* the user's, while on_large has its place */
    void *arg;
};

static void get_deinit(struct job *job)
{
    struct get_job *self = (struct get_job *)job;
    ask__cancel(&self->ask);
    free(self->query);
}

/* A patch, or that there is nothing to patch? */
static bool is_difference(const struct get_job *self, const struct reply *reply)
{
    struct wire_record_view view;
    size_t offset = 0;
    return reply->status == SLUICE_OK && wire_record_next(reply->body, reply->body_size, &offset, &view) == 1 &&
           ((view.record->flags & WIRE_RECORD_PATCH) != 0 || view.record->version == self->since);
}

/* The node has answered with a descriptor. The range, if it fits in one answer, is read from the chunks. */
static void on_large(void *arg, const struct sluice_answer *answer)
{
    const struct get_job *self = arg;
    const uint64_t size = answer->objects[0].size, offset = self->query->get.offset, length = self->query->get.length;
    const struct sluice_call call = {.timeout_ms = (uint32_t)(job__left_ns(&self->job) / NS_PER_MS) + 1};
    struct sluice_answer refusal = *answer;
    if (offset < size && (length <= WIRE_VALUE_BYTES_MAX || size - offset <= WIRE_VALUE_BYTES_MAX)) {
        large__read(self->job.client, &call, answer, offset, length, self->done, self->arg);
        return;
    }
    refusal.status = offset < size ? SLUICE_TOO_LARGE : SLUICE_RANGE;
    refusal.detail = offset < size
                         ? "the value is larger than 64 MiB; read it in ranges of up to that size, or over HTTP"
                         : sluice_status_text(SLUICE_RANGE);
    self->done(self->arg, &refusal);
}

static void got(struct ask *ask, const struct reply *reply)
{
    struct get_job *self = ask->owner;
    struct wire_record_view view;
    struct sluice_object object;
    struct sluice_value *body = NULL;
    size_t offset = 0;
    if (self->since != 0 && !is_difference(self, reply)) {
        self->since = 0;
        self->query->kind = QUERY_GET;
        ask->type = WIRE_GET;
        ask__start(ask);
        return;
    }
    if (reply->status == SLUICE_STALE_MAP || reply->header == NULL ||
        (reply->status != SLUICE_OK && (reply->flags & WIRE_FLAG_RECORD) == 0)) {
        job__fail_reply(&self->job, reply);
        return;
    }
    /* The answer lies in the link's ring; one copy makes it the user's for as long as they like. A large one came by
     * itself, and is the user's as it is. */
    bool values = reply->status == SLUICE_OK && !self->head;
    const void *bytes = reply->body;
    if (values && (reply->owner != NULL || reply->detached != NULL)) {
        body = (struct sluice_value *)(void *)buf_ref(reply->owner != NULL ? reply->owner : reply->detached);
    } else if (values && reply->body_size > 0) {
        body = sluice_value_create((uint32_t)reply->body_size);
        if (body == NULL) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the value");
            return;
        }
        memcpy(sluice_value_data(body), reply->body, reply->body_size);
        bytes = sluice_value_data(body);
    }
    if (wire_record_next(bytes, reply->body_size, &offset, &view) != 1) {
        sluice_value_unref(body);
        job__fail(&self->job, SLUICE_INTERNAL, "the node's response cannot be read");
        return;
    }
    if (reply->detached != NULL)
        view.value = reply->detached->data;
    record__object(&view, values, body, &object);
    if (object.key_size == 0) {
        object.key = ask->key;
        object.key_size = ask->key_size;
    }
    const struct sluice_answer answer = {
        .status = reply->status,
        .detail = reply->detail,
        .objects = &object,
        .object_count = 1,
        .at_ns = reply->header->time,
        .durable = true,
        .fixed = (reply->flags & WIRE_FLAG_CLOSED) != 0,
    };
    if (reply->status == SLUICE_TOO_LARGE && object.large != NULL) {
        self->done = self->job.done;
        self->arg = self->job.arg;
        self->job.done = on_large;
        self->job.arg = self;
    }
    /* The job goes with the answer; the value, should the user not have taken a reference, after it. */
    job__answer(&self->job, &answer);
    sluice_value_unref(body);
}

static struct query get_query(const struct sluice_get *request, uint64_t known, bool joins)
{
    const bool whole = request->since == 0 || request->head || request->offset != 0 || request->length != 0;
    return (struct query){.kind = whole ? QUERY_GET : QUERY_DIFFERENCE,
                          .key = {request->key, request->key_size},
                          .timed = request->at_ns != 0,
                          .at = request->at_ns,
                          .by_event_time = request->version == 0 && request->by_object_time,
                          .known = known,
                          .joins = joins,
                          .values = !request->head,
                          .get = {.by_version = request->version != 0,
                                  .takes_renumbered = request->version != 0 && request->by_object_time,
                                  .version = request->version,
                                  .offset = request->offset,
                                  .length = request->length == 0 ? UINT64_MAX : request->length,
                                  .since = whole ? 0 : request->since,
                                  .since_epoch = whole ? 0 : request->since_epoch}};
}

void sluice_get(struct sluice_client *client, const struct sluice_get *request, sluice_done done, void *arg)
{
    sluice__get_known(client, request, UINT64_MAX, false, done, arg);
}

void sluice__get_known(struct sluice_client *client, const struct sluice_get *request, uint64_t known, bool joins,
                       sluice_done done, void *arg)
{
    struct get_job *self = job__create(client, sizeof(*self), &request->call, done, arg, get_deinit);
    if (self == NULL)
        return;
    const char *why = NULL;
    enum sluice_status status = query__check_key(request->key, request->key_size, request->call.admin, &why);
    if (status == SLUICE_OK && request->version != 0 && request->at_ns != 0) {
        status = SLUICE_INVALID;
        why = "read an object by version or by time, not by both";
    }
    if (status != SLUICE_OK) {
        job__refuse(&self->job, status, "%s", why);
        return;
    }
    const struct query query = get_query(request, known, joins);
    self->query = query_dup(&query);
    if (self->query == NULL) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    self->head = request->head;
    self->since = query.get.since;
    job__ask_key(&self->job, &self->ask, self->query, got);
    self->ask.detaches = query.kind == QUERY_GET;
    self->ask.any_replica = request->stable;
    ask__start(&self->ask);
}

/* --- History --- */

#define HISTORY_ATTEMPTS      3u
#define HISTORY_LIMIT_DEFAULT 1000u
#define HISTORY_LIMIT_MAX     10000u
#define HISTORY_BYTES_MAX     (8u << 20) /* of one answer; the rest is another page */

/* Where the next page begins. */
struct history_token {
    uint64_t bound; /* ascending: the first version of it; descending: the last. By object time: the last one seen */
    uint64_t object_time; /* of that one; 0: not by object time */
    uint64_t descending : 8;
    uint64_t epoch : 56; /* of the key; 0: an earlier release made the cursor */
};
_Static_assert(sizeof(struct history_token) == 24, "users keep it");

struct history_job {
    struct job job;
    struct ask ask;
    struct query *query;
    struct query first; /* the query before any reply */
    uint32_t limit, attempts;
    bool values, descending, by_object_time, fixed;
    bool resumes;
    bool went_on;             /* a reply has changed the query */
    uint64_t epoch;           /* of the cursor that it resumes from */
    uint64_t search_until_ns; /* with a label filter: from then on the page ends where the search is */
    struct pages pages;
};

static void history_deinit(struct job *job)
{
    struct history_job *self = (struct history_job *)job;
    ask__cancel(&self->ask);
    free(self->query);
    pages__free(&self->pages);
}

/* Brings the query to what follows the last object. False: nothing can. */
static bool history_go_on(struct history_job *self)
{
    struct query *query = self->query;
    if (self->pages.object_count == 0)
        return false;
    const struct sluice_object *last = &self->pages.objects[self->pages.object_count - 1];
    if (self->by_object_time) {
        *(self->descending ? &query->time_to : &query->time_from) = last->object_time_ns;
        query->history.behind = last->version;
        return true;
    }
    if (self->descending)
        query->history.version_to = last->version - 1;
    else
        query->history.version_from = last->version + 1;
    return !self->descending || last->version > 1;
}

/* `last`: the version behind which more follow, or NULL. */
static void history_answer(struct history_job *self, struct sluice_object *last)
{
    char *cursor = NULL;
    if (last != NULL) {
        const struct query *query = self->query;
        struct history_token token = {.bound =
                                          self->descending ? query->history.version_to : query->history.version_from,
                                      .descending = self->descending};
        history__label(self->job.client->map, last, false);
        token.epoch = last->epoch & ((UINT64_C(1) << 56) - 1);
        if (self->by_object_time) {
            token.bound = query->history.behind;
            token.object_time = self->descending ? query->time_to : query->time_from;
        }
        cursor = token__write(TOKEN_HISTORY, &token, sizeof(token));
        if (cursor == NULL) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
            return;
        }
    }
    const struct sluice_answer answer = {
        .status = SLUICE_OK,
        .detail = sluice_status_text(SLUICE_OK),
        .objects = self->pages.objects,
        .object_count = self->pages.object_count,
        .at_ns = self->job.client->seen_time,
        .cursor = cursor,
        .durable = true,
        .fixed = self->fixed,
    };
    job__answer(&self->job, &answer);
    free(cursor);
}

/* A cursor counts versions, so it is valid only within one epoch. False: the job has failed. */
static bool check_cursor(struct history_job *self)
{
    const struct map *map = self->job.client->map;
    const char *key = self->ask.key;
    size_t size = self->ask.key_size;
    if (!self->resumes || map == NULL)
        return true;
    if (self->epoch != 0 ? self->epoch == history__current_epoch(self->job.client, key, size)
                         : map_history_of_key(map, key, size) == 0)
        return true;
    char detail[CLIENT_DETAIL_BYTES];
    snprintf(detail, sizeof(detail), "the cursor belongs to another history of the key: %s; begin again without one",
             history__epoch_cause(map, key, size));
    job__fail(&self->job, SLUICE_GONE, detail);
    return false;
}

/* A reply may end with a version that only marks where the next one begins. */
static void drop_hidden(struct pages *pages)
{
    const struct sluice_object *last = &pages->objects[pages->object_count - 1];
    const struct wire_record *record = (const struct wire_record *)(const void *)last->key - 1;
    if ((record->flags & WIRE_RECORD_HIDDEN) == 0)
        return;
    pages->bytes -= last->key_size + last->content_type_size;
    pages->object_count--;
}

/* One response can take several replies, and retention can remove the version at which the next one would begin. The
 * caller has not named that version, and has seen nothing yet. False: the reply stands. */
static bool history_restart(struct history_job *self, enum sluice_status status)
{
    if (status != SLUICE_GONE || self->resumes || !self->went_on || ++self->attempts == HISTORY_ATTEMPTS)
        return false;
    pages__free(&self->pages);
    *self->query = self->first;
    self->went_on = false;
    ask__start(&self->ask);
    return true;
}

static void history_came(struct ask *ask, const struct reply *reply)
{
    struct history_job *self = ask->owner;
    struct pages *pages = &self->pages;
    if (!check_cursor(self) || history_restart(self, reply->status))
        return;
    if (reply->status != SLUICE_OK) {
        /* An earlier page has shown that the key had more versions. */
        if (pages->object_count > 0 && reply->status == SLUICE_NOT_FOUND)
            job__fail(&self->job, SLUICE_GONE, "retention removed the key while its history was being read");
        else
            job__fail_reply(&self->job, reply);
        return;
    }
    size_t before = pages->object_count;
    enum sluice_status status = pages__take(pages, reply->body, reply->body_size, self->values);
    if (status != SLUICE_OK) {
        job__fail(&self->job, status,
                  status == SLUICE_MEMORY ? "no memory for the response" : "the node's response cannot be read");
        return;
    }
    bool more = history_go_on(self) && (reply->flags & WIRE_FLAG_MORE) != 0 && pages->object_count > before;
    self->fixed = (reply->flags & WIRE_FLAG_CLOSED) != 0;
    struct sluice_object *last = more ? &pages->objects[pages->object_count - 1] : NULL;
    if (pages->object_count > before)
        drop_hidden(pages);
    if (!more || pages->object_count >= self->limit || pages->bytes >= HISTORY_BYTES_MAX ||
        (self->query->labels.size > 0 && clock_monotonic_ns() >= self->search_until_ns)) {
        history_answer(self, last);
        return;
    }
    self->query->limit = self->limit - (uint32_t)pages->object_count;
    self->went_on = true;
    ask__start(ask);
}

static const char *history_query(struct history_job *self, const struct sluice_history *request)
{
    struct history_token token;
    size_t size;
    struct query *query = self->query;
    query->values = request->values;
    query->by_event_time = request->by_object_time;
    query->history.descending = request->descending;
    query->history.version_from = request->version_from;
    query->history.version_to = request->version_to == 0 ? UINT64_MAX : request->version_to;
    query->time_from = request->time_from_ns;
    query->time_to = request->time_to_ns == 0 ? UINT64_MAX : request->time_to_ns;
    query->limit = self->limit;
    if (request->by_object_time && (request->version_from != 0 || request->version_to != 0))
        return "a history by event time must be bounded by times, not by versions";
    if (request->cursor == NULL)
        return NULL;
    if (!token__read(TOKEN_HISTORY, request->cursor, &token, sizeof(token), &size) || size != sizeof(token) ||
        (token.descending != 0) != request->descending || (token.object_time != 0) != request->by_object_time)
        return "the cursor does not belong to this history; begin again without one";
    self->resumes = true;
    self->epoch = token.epoch;
    if (request->by_object_time) {
        *(request->descending ? &query->time_to : &query->time_from) = token.object_time;
        query->history.behind = token.bound;
        return NULL;
    }
    if (request->descending)
        query->history.version_to = token.bound < query->history.version_to ? token.bound : query->history.version_to;
    else
        query->history.version_from =
            token.bound > query->history.version_from ? token.bound : query->history.version_from;
    return NULL;
}

static void history_start(struct sluice_client *client, const struct sluice_history *request,
                          const struct read_cut *cut, uint64_t known, sluice_done done, void *arg)
{
    struct history_job *self = job__create(client, sizeof(*self), &request->call, done, arg, history_deinit);
    if (self == NULL)
        return;
    const char *why = NULL;
    enum sluice_status status = query__check_key(request->key, request->key_size, request->call.admin, &why);
    if (status == SLUICE_OK &&
        (why = sluice_label_filter_error(request->label_filter, request->label_filter_size)) != NULL)
        status = SLUICE_INVALID;
    if (status != SLUICE_OK) {
        job__refuse(&self->job, status, "%s", why);
        return;
    }
    self->query = query_dup(&(struct query){.kind = QUERY_HISTORY,
                                            .key = {request->key, request->key_size},
                                            .labels = {request->label_filter, request->label_filter_size}});
    if (self->query == NULL) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    self->limit = request->limit == 0                  ? HISTORY_LIMIT_DEFAULT
                  : request->limit > HISTORY_LIMIT_MAX ? HISTORY_LIMIT_MAX
                                                       : request->limit;
    self->values = request->values;
    self->job.whole_values = request->values && !request->truncate;
    self->descending = request->descending;
    self->by_object_time = request->by_object_time;
    why = history_query(self, request);
    if (why != NULL) {
        job__refuse(&self->job, SLUICE_INVALID, "%s", why);
        return;
    }
    if (cut != NULL)
        query__cut(self->query, cut);
    if (known != 0) {
        self->query->timed = true;
        self->query->at = known;
    }
    self->first = *self->query;
    job__ask_key(&self->job, &self->ask, self->query, history_came);
    self->ask.flags |= cut != NULL ? WIRE_FLAG_LOST : 0;
    self->search_until_ns = self->job.deadline_ns - job__left_ns(&self->job) / 2;
    ask__start(&self->ask);
}

void sluice_history(struct sluice_client *client, const struct sluice_history *request, sluice_done done, void *arg)
{
    sluice__history_in(client, request, NULL, done, arg);
}

void sluice__history_in(struct sluice_client *client, const struct sluice_history *request, const struct read_cut *cut,
                        sluice_done done, void *arg)
{
    history_start(client, request, cut, 0, done, arg);
}

void sluice__history_known(struct sluice_client *client, const struct sluice_history *request, uint64_t known,
                           sluice_done done, void *arg)
{
    history_start(client, request, NULL, known, done, arg);
}
