/* One run in a process of its own, seen from the node: the event goes over, and what its callbacks ask for is done
 * here, by the same functions that serve a lambda in this process. */
#include <stdio.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/effects/totals__.h"
#include "core/lambda/process/loans__.h"
#include "core/lambda/process/process__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/members__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/run/query__.h"

#define DECLARED_NS (5 * NS_PER_S)

struct serving {
    struct lambda__process *process;
    struct sluice_context *context;
    const void *event_value; /* has its room over there already */
    uint64_t event_address;
    const void *event_lent; /* NULL: it lies in that room. Else the bytes of the shared value */
    uint64_t page_from;     /* not 0: what was given from here on is a query's page, which the process copies */
    uint64_t given_max;
};

/* --- What the process is given --------------------------------------------------------------------------------------
 */

/* Room that is the process's until its callbacks return. NULL: it has had too much. */
static void *room(struct lambda__process *self, uint64_t size, uint64_t *address)
{
    uint64_t at = (self->given + 15) & ~UINT64_C(15);
    if (at > CHANNEL_GIVEN_BYTES || size > CHANNEL_GIVEN_BYTES - at)
        return NULL;
    self->given = at + size;
    uint8_t *place = channel_given(self->channel) + at;
    *address = self->base + (uint64_t)(place - (uint8_t *)self->channel);
    return place;
}

static bool give_bytes(struct lambda__process *self, const void *data, uint64_t size, bool text, uint64_t *address)
{
    *address = 0;
    if (data == NULL)
        return true;
    uint8_t *place = room(self, size + text, address);
    if (place == NULL)
        return false;
    if (size > 0)
        memcpy(place, data, size);
    if (text)
        place[size] = '\0';
    return true;
}

static bool give_text(struct lambda__process *self, const char *text, uint64_t *address)
{
    return give_bytes(self, text, text == NULL ? 0 : strlen(text), true, address);
}

/* `*out` lies in the channel. Returns the shared value's bytes if it was lent, and NULL if it was copied. */
static const void *put_value(struct serving *self, const void *data, uint64_t size, bool lends, uint64_t address,
                             const void **out)
{
    struct lambda__process *process = self->process;
    *out = (const void *)(uintptr_t)address;
    const void *lent = lends ? lambda__lend(process, self->context, data, size, out) : NULL;
    if (lent == NULL && size > 0)
        memcpy((uint8_t *)process->channel + (address - process->base), data, size);
    return lent;
}

/* Writes the object into the channel as the process sees it: the addresses are its own. `lends`: a large value is
 * mapped there instead of copied. */
static bool give_object(struct serving *self, const struct sluice_lambda_object *in, bool lends,
                        struct sluice_lambda_object *out)
{
    uint64_t key, content_type, value;
    if (!give_text(self->process, in->key, &key) || !give_text(self->process, in->content_type, &content_type))
        return false;
    *out = *in;
    out->key = (const char *)(uintptr_t)key;
    out->content_type = (const char *)(uintptr_t)content_type;
    if (in->value == NULL)
        return true;
    /* A value over 64 MiB gets no room to fall back on, so that the channel's size does not limit it. */
    out->value = NULL;
    if (in->size > WIRE_VALUE_BYTES_MAX && lends &&
        lambda__lend(self->process, self->context, in->value, in->size, &out->value) != NULL)
        return true;
    if (in->value == self->event_value && self->event_lent == NULL) {
        out->value = (const void *)(uintptr_t)self->event_address;
    } else if (in->value == self->event_value) {
        (void)put_value(self, self->event_lent, in->size, lends, self->event_address, &out->value);
    } else {
        if (room(self->process, in->size, &value) == NULL)
            return false;
        const void *lent = put_value(self, in->value, in->size, lends, value, &out->value);
        if (in == &self->context->event->object) {
            self->event_value = in->value;
            self->event_address = value;
            self->event_lent = lent;
        }
    }
    return true;
}

static bool give_timed(struct serving *self, const struct sluice_event *event, struct sluice_event *seen)
{
    uint64_t timer, address = 0;
    struct sluice_lambda_object *inputs =
        event->inputs == NULL ? NULL : room(self->process, event->input_count * sizeof(*inputs), &address);
    bool good = give_text(self->process, event->timer, &timer) && (inputs != NULL || event->inputs == NULL);
    for (uint64_t i = 0; good && inputs != NULL && i < event->input_count; i++)
        good = give_object(self, &event->inputs[i], true, &inputs[i]);
    seen->timer = (const char *)(uintptr_t)timer;
    seen->inputs = (const struct sluice_lambda_object *)(uintptr_t)address;
    return good;
}

static bool give_event(struct serving *self, const struct sluice_event *event, uint64_t *address)
{
    uint64_t trace, own_trace, labels;
    struct sluice_event *place = room(self->process, sizeof(*place), address);
    if (place == NULL || !give_text(self->process, event->traceparent, &trace) ||
        !give_text(self->process, event->run_traceparent, &own_trace) ||
        !give_text(self->process, event->labels, &labels))
        return false;
    *place = *event;
    place->traceparent = (const char *)(uintptr_t)trace;
    place->run_traceparent = (const char *)(uintptr_t)own_trace;
    place->labels = (const char *)(uintptr_t)labels;
    return give_object(self, &event->object, true, &place->object) && give_timed(self, event, place);
}

static bool give_events(struct serving *self)
{
    const struct sluice_context *context = self->context;
    struct channel *channel = self->process->channel;
    uint32_t count = context->event_count;
    uint64_t address = 0;
    uintptr_t *addresses = count == 0 ? NULL : room(self->process, count * sizeof(*addresses), &address);
    channel->events = address;
    channel->event_count = count;
    channel->member = context->member;
    for (uint32_t i = 0; i + 1 < count; i++) {
        if (addresses == NULL || !give_event(self, context->events[i], &address))
            return false;
        addresses[i] = (uintptr_t)address;
    }
    bool good = give_event(self, context->event, &address);
    if (addresses != NULL)
        addresses[count - 1] = (uintptr_t)address;
    channel->answer = address;
    return good;
}

struct found {
    struct serving *serving;
    uint64_t *link; /* where the next one's address goes */
    bool full;
    bool lends;
};

static int add_found(void *arg, const struct sluice_lambda_object *object)
{
    struct found *self = arg;
    uint64_t address;
    struct channel_found *place = room(self->serving->process, sizeof(*place), &address);
    self->full = place == NULL || !give_object(self->serving, object, self->lends, &place->object);
    if (self->full)
        return 1;
    place->next = 0;
    *self->link = address;
    self->link = &place->next;
    return 0;
}

/* --- What it asks for -----------------------------------------------------------------------------------------------
 */

static int read_one(struct serving *self, const struct channel_request *request, const char *key)
{
    const struct sluice_host *host = &lambda__host_interface;
    struct sluice_lambda_object object;
    int result = request->operation == CHANNEL_GET ? lambda__totals_get(self->context, key, &object)
                 : request->operation == CHANNEL_GET_VERSION
                     ? host->get_version(self->context, key, request->number, &object)
                     : host->get_at(self->context, key, request->number, &object);
    struct found found = {.serving = self, .link = &self->process->channel->answer, .lends = true};
    (void)add_found(&found, &object);
    return found.full ? SLUICE_LAMBDA_MEMORY : result;
}

static int read_state(struct serving *self, const char *name)
{
    struct sluice_lambda_object object = {0};
    struct found found = {.serving = self, .link = &self->process->channel->answer};
    int result = self->context->load_state(self->context, name, &object);
    if (result == 0)
        (void)add_found(&found, &object);
    return found.full ? SLUICE_LAMBDA_MEMORY : result;
}

/* The process has copied or mapped it when it speaks again. */
static bool give_to_load(void *arg, const struct sluice_lambda_object *object)
{
    struct serving *self = arg;
    struct found found = {.serving = self, .link = &self->process->channel->answer, .lends = true};
    self->page_from = self->process->given;
    return add_found(&found, object) == 0;
}

static int snapshot(struct serving *self, const struct channel_request *request, const char *text, struct found *found)
{
    const char *keys[WIRE_OPERATIONS_MAX], *end = text + request->size;
    if (request->count > WIRE_OPERATIONS_MAX)
        return SLUICE_LAMBDA_INVALID;
    for (uint32_t i = 0; i < request->count; i++) {
        if (text >= end)
            return SLUICE_LAMBDA_INVALID;
        keys[i] = text;
        text += strlen(text) + 1;
    }
    return lambda__host_interface.snapshot_at(self->context, keys, request->count, request->number, add_found, found);
}

static int read_many(struct serving *self, const struct channel_request *request, const char *text)
{
    const struct sluice_host *host = &lambda__host_interface;
    struct found found = {.serving = self, .link = &self->process->channel->answer};
    int result = request->operation == CHANNEL_LIST
                     ? host->list_at(self->context, text, request->number, add_found, &found)
                 : request->operation == CHANNEL_HISTORY
                     ? host->history(self->context, text, request->count, request->number != 0, add_found, &found)
                     : snapshot(self, request, text, &found);
    return found.full ? SLUICE_LAMBDA_MEMORY : result;
}

static int read_page(struct serving *self, const struct channel_request *request, const char *bytes)
{
    struct channel_query asked;
    struct lambda__page page = {.arena = &self->context->arena, .bytes_max = UINT64_MAX};
    uint64_t address;
    if (request->size < sizeof(asked))
        return SLUICE_LAMBDA_INVALID;
    memcpy(&asked, bytes, sizeof(asked));
    asked.query.key = bytes + sizeof(asked);
    int result = lambda__query_page(self->context, &asked.query, &asked.position, &page);
    if (result != 0)
        return result;
    self->page_from = self->process->given;
    struct channel_page *place = room(self->process, sizeof(*place), &address);
    if (place == NULL)
        return SLUICE_LAMBDA_MEMORY;
    *place = (struct channel_page){.position = asked.position};
    struct found found = {.serving = self, .link = &place->first};
    for (const struct lambda__page_item *item = page.first; item != NULL && !found.full; item = item->next)
        (void)add_found(&found, &item->object);
    self->process->channel->answer = address;
    return found.full ? SLUICE_LAMBDA_MEMORY : 0;
}

/* The process has spoken again, so it has copied the last page. `over`: `given` is to say how much was ever in use. */
static void reclaim_page(struct serving *self, bool over)
{
    uint64_t *given = &self->process->given;
    self->given_max = *given > self->given_max ? *given : self->given_max;
    *given = over ? self->given_max : self->page_from != 0 ? self->page_from : *given;
    self->page_from = 0;
}

static int serve(struct serving *self, const struct channel_request *request)
{
    const char *text = process__text(self->process, &self->context->arena, request);
    self->process->channel->answer = 0;
    if (text == NULL)
        return SLUICE_LAMBDA_MEMORY;
    switch (request->operation) {
    case CHANNEL_HEAR:
        return 0;
    case CHANNEL_GET:
    case CHANNEL_GET_VERSION:
    case CHANNEL_GET_AT:
        return read_one(self, request, text);
    case CHANNEL_LIST:
    case CHANNEL_HISTORY:
    case CHANNEL_SNAPSHOT:
        return read_many(self, request, text);
    case CHANNEL_QUERY:
        return read_page(self, request, text);
    case CHANNEL_OUTPUT:
        return lambda__lend_output(self->process, self->context, request->number);
    case CHANNEL_DENIED:
        return lambda__permit(self->context, PERMISSION_WRITE, text, strlen(text)) ? 0 : SLUICE_LAMBDA_FORBIDDEN;
    case CHANNEL_EXTEND:
        return lambda__host_interface.extend_deadline(self->context, request->number);
    case CHANNEL_STATE:
        return read_state(self, text);
    case CHANNEL_RESOURCE:
        return lambda__resource_serve(self->process, self->context, request, text, give_to_load, self);
    default:
        return SLUICE_LAMBDA_INVALID;
    }
}

/* --- What it wants to happen ----------------------------------------------------------------------------------------
 */

static int take_effects(struct lambda__process *self, struct sluice_context *context,
                        const struct channel_request *request)
{
    int result = 0;
    uint64_t at = 0, used = 0;
    for (uint32_t i = 0; i < request->count && result == 0; i++, at += used)
        result = at > request->size
                     ? SLUICE_LAMBDA_INVALID
                     : lambda__effect_take(context, channel_taken(self->channel) + at, request->size - at, &used);
    return result;
}

/* --- The run --------------------------------------------------------------------------------------------------------
 */

static bool fails(struct lambda__process *self, struct sluice_context *context, const char *words)
{
    char tail[SANDBOX_TAIL_BYTES];
    sandbox_stderr_tail(self->sandbox, tail);
    snprintf(context->error, sizeof(context->error), "%.200s in the callback for %.200s revision %llu%s", words,
             context->event->object.key, (unsigned long long)context->event->object.revision, tail);
    return false;
}

static bool run(struct lambda__process *self, enum channel_task task, struct sluice_context *context,
                const atomic_bool *stopped)
{
    struct serving serving = {.process = self, .context = context};
    struct lambda__slot *slot = context->feed->slot;
    struct channel_request request;
    char words[LAMBDA__ERROR_BYTES];
    self->given = self->taken = self->lines = self->loan_number = self->loan_count = 0;
    self->channel->task = task;
    if (!give_events(&serving)) {
        snprintf(context->error, sizeof(context->error), "the event is too large for a process");
        return false;
    }
    if (task == CHANNEL_EVENT)
        lambda__resources_offer(self, context);
    for (;;) {
        if (!process__next(self, context->call.deadline_ns, slot, stopped, &request, words))
            return fails(self, context, words);
        self->taken = request.size > self->taken ? request.size : self->taken;
        bool over = request.operation == CHANNEL_DONE || request.operation == CHANNEL_FAILED;
        reclaim_page(&serving, over);
        lambda__member_select(context, over ? BATCH_WHOLE : self->channel->member);
        if (over)
            break;
        self->channel->result = serve(&serving, &request);
        /* What was found has been copied: a process that reads for ever takes nothing of the node's memory. */
        lambda__context_forget(context);
        if (self->pid == 0) /* it died over a resource */
            return false;
    }
    if (request.operation == CHANNEL_DONE) {
        int result = take_effects(self, context, &request);
        if (result == 0)
            return !context->refused;
        if (result == SLUICE_LAMBDA_MEMORY) {
            snprintf(context->error, sizeof(context->error), "no memory for its effects");
            return false;
        }
        process__condemn(self, words);
        return fails(self, context, words);
    }
    const char *text = process__text(self, &context->arena, &request);
    if (text != NULL && text[0] != '\0') /* else the node's own words on a failed request stay */
        snprintf(context->error, sizeof(context->error), "%s", text);
    if (context->error[0] == '\0')
        snprintf(context->error, sizeof(context->error), "the callback returned %d", (int)request.number);
    return false;
}

bool lambda__process_run(struct lambda__process *self, struct sluice_context *context, const atomic_bool *stopped)
{
    return run(self, CHANNEL_EVENT, context, stopped);
}

bool lambda__process_warm(struct lambda__process *self, struct sluice_context *context, const atomic_bool *stopped)
{
    return run(self, CHANNEL_WARM, context, stopped);
}

size_t lambda__process_declared(struct lambda__process *self, char out[LAMBDA__DECLARED_BYTES])
{
    struct channel_request said;
    char words[LAMBDA__ERROR_BYTES];
    self->channel->task = CHANNEL_DECLARED;
    if (!process__next(self, clock_monotonic_ns() + DECLARED_NS, NULL, NULL, &said, words))
        return 0;
    if (said.operation != CHANNEL_DONE || said.size > LAMBDA__DECLARED_BYTES) {
        process__condemn(self, words);
        return 0;
    }
    memcpy(out, channel_taken(self->channel), said.size);
    return said.size;
}

/* --- Codecs ---------------------------------------------------------------------------------------------------------
 */

static bool give_delta(struct lambda__process *self, const struct lambda_coding *coding)
{
    uint64_t address, key, type, value, other;
    struct sluice_delta *place = room(self, sizeof(*place), &address);
    if (place == NULL || !give_bytes(self, coding->key.data, coding->key.size, true, &key) ||
        !give_bytes(self, coding->content_type.data, coding->content_type.size, true, &type) ||
        !give_bytes(self, coding->value.data, coding->value.size, false, &value) ||
        !give_bytes(self, coding->other.data, coding->other.size, false, &other))
        return false;
    *place = (struct sluice_delta){.size = sizeof(*place),
                                   .key = (const char *)(uintptr_t)key,
                                   .content_type = (const char *)(uintptr_t)type,
                                   .value = (const void *)(uintptr_t)value,
                                   .value_size = coding->value.size,
                                   .other = (const void *)(uintptr_t)other,
                                   .other_size = coding->other.size};
    self->channel->answer = address;
    self->channel->task = coding->diff ? CHANNEL_DIFF : CHANNEL_APPLY;
    return true;
}

static enum sluice_status take_made(const struct lambda__process *self, uint64_t size, struct buf **out,
                                    char words[LAMBDA__ERROR_BYTES])
{
    *out = buf_create((uint32_t)size);
    if (*out == NULL) {
        snprintf(words, LAMBDA__ERROR_BYTES, "no memory for its result");
        return SLUICE_MEMORY;
    }
    memcpy((*out)->data, channel_taken(self->channel), size);
    return SLUICE_OK;
}

enum sluice_status lambda__process_code(struct lambda__process *self, struct lambda__slot *slot,
                                        const struct lambda_coding *coding, uint64_t until_ns, struct buf **out,
                                        char words[LAMBDA__ERROR_BYTES])
{
    struct channel_request request;
    char end[LAMBDA__ERROR_BYTES];
    const char *function = coding->diff ? "diff" : "apply";
    self->given = self->taken = self->lines = self->loan_count = 0;
    if (!give_delta(self, coding)) {
        snprintf(words, LAMBDA__ERROR_BYTES, "the values are too large for a process");
        return SLUICE_TOO_LARGE;
    }
    for (;;) {
        if (!process__next(self, until_ns, slot, coding->stopped, &request, end)) {
            snprintf(words, LAMBDA__ERROR_BYTES, "%.300s in %s", end, function);
            return self->late ? SLUICE_DEADLINE : SLUICE_INTERNAL;
        }
        self->taken = request.size > self->taken ? request.size : self->taken;
        if (request.operation == CHANNEL_DONE || request.operation == CHANNEL_FAILED)
            break;
        /* It has many notes, or is no honest process. */
        self->channel->answer = 0;
        self->channel->result = request.operation == CHANNEL_HEAR ? 0 : SLUICE_LAMBDA_FORBIDDEN;
    }
    if (request.operation == CHANNEL_DONE && request.size <= WIRE_VALUE_BYTES_MAX)
        return take_made(self, request.size, out, words);
    if (request.operation == CHANNEL_DONE) {
        process__condemn(self, end);
        snprintf(words, LAMBDA__ERROR_BYTES, "%.300s", end);
        return SLUICE_INTERNAL;
    }
    self->taken = CHANNEL_TAKEN_BYTES; /* it may have given something before it refused */
    struct lambda__arena arena = {0};
    const char *text = process__text(self, &arena, &request);
    snprintf(words, LAMBDA__ERROR_BYTES, "%s", text == NULL ? "" : text);
    if (words[0] == '\0')
        snprintf(words, LAMBDA__ERROR_BYTES, "%s returned %d", function, (int)request.number);
    lambda__arena_free(&arena);
    return SLUICE_UNPROCESSABLE;
}
