/* A run's evidence as JSON, without what the caller may not see. The evidence has only the numbers of versions, so
 * their shards are asked for the rest, all at once. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/lambda/cause/cause__.h"
#include "protocol/text/hex.h"

#define LOOKUP_NS (2 * NS_PER_S) /* a pool that is down must not fail the cause */
#define WINDOW    "window "

struct cause_lookup {
    struct cause_lookup *next;
    struct cause_job *job;
    struct ask ask;
    struct query *query;
    json_t *read; /* borrowed from the document */
    uint16_t check;
};

static void set(struct cause_job *self, json_t *object, const char *name, json_t *value)
{
    self->broken |= json_object_set_new(object, name, value) != 0;
}

static json_t *number(uint64_t value)
{
    return json_integer((json_int_t)value);
}

/* --- The versions today --- */

static void looked_up(struct ask *ask, const struct reply *reply)
{
    struct cause_lookup *lookup = ask->owner;
    struct cause_job *self = lookup->job;
    struct wire_author author;
    struct wire_record_view view;
    struct sluice_object object;
    bool gone = reply->status == SLUICE_GONE || reply->status == SLUICE_NOT_FOUND ||
                reply->status == SLUICE_EPOCH_LOST || reply->status == SLUICE_TRIGGER_POOL;
    if (reply->status == SLUICE_OK && author_read(reply->body, reply->body_size, &author, &view)) {
        record__object(&view, false, NULL, &object);
        gone = lookup->check != 0 && evidence_check(object.time_ns) != lookup->check;
        self->broken |= !gone && json_object_update_new(lookup->read, cause__object(&object)) != 0;
    }
    if (gone)
        set(self, lookup->read, "gone", json_true());
    if (--self->lookups_open == 0)
        self->described(self);
}

static void look_up(struct cause_job *self, const struct evidence_item *item, json_t *read)
{
    struct cause_lookup *lookup = calloc(1, sizeof(*lookup));
    const struct query query = {.kind = QUERY_AUTHOR,
                                .key = {item->key, item->key_size},
                                .author = {.by_version = true, .version = item->version}};
    if (lookup == NULL || (lookup->query = query_dup(&query)) == NULL) {
        free(lookup);
        self->broken = true;
        return;
    }
    lookup->next = self->lookups;
    lookup->job = self;
    lookup->read = read;
    lookup->check = item->check;
    self->lookups = lookup;
    self->lookups_open++;
    const uint64_t half_ns = job__left_ns(&self->job) / 2;
    job__ask_key(&self->job, &lookup->ask, lookup->query, looked_up);
    lookup->ask.owner = lookup;
    lookup->ask.deadline_ns = clock_monotonic_ns() + MIN(half_ns, LOOKUP_NS);
    ask__start(&lookup->ask);
}

void cause__run_deinit(struct cause_job *self)
{
    for (struct cause_lookup *lookup = self->lookups, *next; lookup != NULL; lookup = next) {
        next = lookup->next;
        ask__cancel(&lookup->ask);
        free(lookup->query);
        free(lookup);
    }
}

/* --- The document --- */

static json_t *read_of(struct cause_job *self, const struct evidence_item *item)
{
    static const char *const kinds[] = {
        [EVIDENCE_MODEL] = "version", [EVIDENCE_VERSION] = "version", [EVIDENCE_ABSENT] = "absent",
        [EVIDENCE_RANGE] = "range",   [EVIDENCE_PREFIX] = "prefix",   [EVIDENCE_SERIES] = "series"};
    json_t *read = json_pack("{s:s, s:o}", "kind", kinds[item->kind], "key", cause__text(item->key, item->key_size));
    if (item->version != 0)
        set(self, read, item->kind == EVIDENCE_RANGE ? "first_version" : "version", number(item->version));
    if (item->kind == EVIDENCE_RANGE)
        set(self, read, "last_version", number(item->last_version));
    if (item->kind == EVIDENCE_RANGE || item->kind == EVIDENCE_PREFIX)
        set(self, read, "count", number(item->count));
    if (item->from != 0)
        set(self, read, "from_ns", cause__time(MIN(item->from, INT64_MAX)));
    if (item->to != 0 && item->to < INT64_MAX)
        set(self, read, "to_ns", cause__time(item->to));
    if ((item->marks & EVIDENCE_BY_EVENT_TIME) != 0)
        set(self, read, "by_event_time", json_true());
    if ((item->marks & EVIDENCE_JOINED) != 0)
        set(self, read, "joined", json_true());
    if ((item->marks & EVIDENCE_PROVISIONAL) != 0)
        set(self, read, "provisional", json_true());
    return read;
}

static void add_item(struct cause_job *self, json_t *run, const struct evidence_item *item)
{
    json_t *timer = json_object_get(run, "timer");
    if (item->kind == EVIDENCE_SUBJECT && item->key_size == 0) /* a period has no key */
        return;
    if (!cause__readable(self, item->key, item->key_size)) {
        set(self, run, "hidden", json_true());
        return;
    }
    if (item->kind == EVIDENCE_SUBJECT) {
        set(self, timer != NULL ? timer : run, timer != NULL ? "key" : "trigger_key",
            cause__text(item->key, item->key_size));
        return;
    }
    json_t *read = read_of(self, item);
    if (json_array_append_new(json_object_get(run, item->kind == EVIDENCE_MODEL ? "models" : "reads"), read) != 0)
        self->broken = true;
    else if (item->kind == EVIDENCE_MODEL || item->kind == EVIDENCE_VERSION)
        look_up(self, item, read);
}

static json_t *code_of(const struct evidence_head *head)
{
    char digits[2 * sizeof(head->sha256) + 1];
    hex_write(head->sha256, sizeof(head->sha256), digits);
    return json_pack("{s:o, s:o, s:s}", "lambda", cause__text(head->name, head->name_size), "version",
                     number(head->version), "sha256_prefix", digits);
}

static json_t *timer_of(struct cause_job *self, bool named)
{
    char text[EVIDENCE_TEXT_BYTES + 1];
    json_t *timer = json_object();
    (void)snprintf(text, sizeof(text), "%.*s", (int)self->head.timer_size, self->head.timer);
    if (named)
        set(self, timer, "registration", cause__text(text, strlen(text)));
    if (strncmp(text, WINDOW, strlen(WINDOW)) == 0) {
        const uint64_t start = self->head.window_start;
        set(self, timer, "window_start_ns", cause__time(start));
        set(self, timer, "window_end_ns", cause__time(start + strtoull(text + strlen(WINDOW), NULL, 10)));
    }
    return timer;
}

void cause__describe_run(struct cause_job *self, bool named, void (*described)(struct cause_job *self))
{
    const struct evidence_head *head = &self->head;
    struct evidence_reader reader;
    struct evidence_item item;
    int more = evidence_open(&reader, self->evidence, &self->head) ? 1 : -1;
    json_t *run =
        json_pack("{s:o, s:[], s:[], s:i, s:b, s:b}", "code", named ? code_of(head) : json_null(), "models", "reads",
                  "omitted", (int)head->omitted, "hidden", false, "used_state", (head->flags & EVIDENCE_STATE) != 0);
    cause__set(self, "run", json_incref(run));
    if ((head->flags & EVIDENCE_TIMER) != 0)
        set(self, run, "timer", timer_of(self, named));
    if ((head->flags & EVIDENCE_BATCH) != 0)
        set(self, run, "batch_size", number(head->batch_size));
    while (!self->broken && more == 1 && (more = evidence_next(&reader, &item)) == 1)
        add_item(self, run, &item);
    if (more < 0)
        cause__explain(self, "A part of the run's record cannot be read.");
    json_decref(run);
    self->described = described;
    if (self->lookups_open == 0)
        described(self);
}

void cause__describe_times(struct cause_job *self, uint64_t time_ns)
{
    json_t *run = json_object_get(self->document, "run");
    set(self, run, "time_ns", cause__time(time_ns));
    if ((self->head.flags & EVIDENCE_JOIN) != 0)
        set(self, run, "join_cut_ns", cause__time(time_ns + self->head.join_delay));
    if ((self->head.flags & EVIDENCE_BATCH) != 0)
        set(self, run, "batch_start_ns", cause__time(time_ns - self->head.batch_span));
}
