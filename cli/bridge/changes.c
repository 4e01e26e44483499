#include "cli/bridge/changes.h"

#include <string.h>

#include "cli/bridge/store.h"
#include "cli/common/gap.h"

#define STATE_NAME   "cursor"
#define GAP_PAUSE_NS (60 * NS_PER_S) /* a stream that outruns the broker has gaps all the time */
#define SAVE_BUSY_NS NS_PER_S
#define SAVE_IDLE_NS (30 * NS_PER_S) /* other keys move the cursor too, and retention would overtake an old one */

struct changes {
    struct store_call call; /* first, because the sink gets its address */
    struct sse_parser parser;
    CURL *requests;    /* for those made while the stream is open */
    long error_status; /* of an error event in the current stream */
    struct bridge *bridge;
    const struct change_handler *handler;
    struct bytes cursor;   /* after the last event that was handled; empty: start now */
    bool moved, delivered; /* since the cursor was saved */
    uint64_t saved_ns;     /* 0: save at the next event */
    bool announced;
    bool no_gaps; /* the gateway is of a release that refuses that parameter */
    json_t *gaps; /* by pool: the monotonic time of its last dead letter */
};

static void set_cursor(struct changes *self, const char *cursor)
{
    self->cursor.size = 0;
    cli_must_status(bytes_printf(&self->cursor, "%s", cursor));
}

static bool load_cursor(struct changes *self)
{
    const char *wanted = self->bridge->options.publish, *prefix = "", *cursor = "";
    json_t *state = NULL;
    if (!store_load_state(self->bridge, STATE_NAME, &state))
        return false;
    if (json_unpack(state, "{s:s, s:s}", "prefix", &prefix, "cursor", &cursor) == 0 && strcmp(prefix, wanted) == 0)
        set_cursor(self, cursor);
    else if (state != NULL)
        LOG_WARN(BRIDGE_LOG, "the saved cursor is for the prefix \"%s\"; starting %s from now", prefix, wanted);
    json_decref(state);
    return true;
}

static void save_cursor(struct changes *self)
{
    json_t *state = json_pack("{s:s, s:s}", "prefix", self->bridge->options.publish, "cursor", cli_text(&self->cursor));
    if (store_save_state(self->bridge, STATE_NAME, state))
        self->moved = self->delivered = false;
    self->saved_ns = clock_monotonic_ns();
}

static void advance(struct changes *self, const char *cursor)
{
    if (*cursor == '\0') /* an event of a trigger pool */
        return;
    self->moved = self->moved || strcmp(cursor, cli_text(&self->cursor)) != 0;
    set_cursor(self, cursor);
    const uint64_t interval_ns = self->delivered ? SAVE_BUSY_NS : SAVE_IDLE_NS;
    if (self->moved && (self->saved_ns == 0 || clock_monotonic_ns() - self->saved_ns >= interval_ns))
        save_cursor(self);
}

static enum change_result record_gap(struct changes *self, const json_t *gap)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *pool = cli_member(gap, "pool", scratch);
    const uint64_t now = clock_monotonic_ns(), last = (uint64_t)json_integer_value(json_object_get(self->gaps, pool));
    struct bytes text = {0};
    if (last != 0 && now < last + GAP_PAUSE_NS)
        return CHANGE_IGNORED;
    json_t *record =
        json_pack("{s:s, s:s, s:O*, s:O*}", "prefix", self->bridge->options.publish, "cursor", cli_text(&self->cursor),
                  "pool", json_object_get(gap, "pool"), "until_ns", json_object_get(gap, "until_ns"));
    const bool stored = store_dead_letter(self->bridge, "gap", cli_gap_text(gap, &text), record);
    bytes_free(&text);
    if (stored)
        json_object_set_new(self->gaps, pool, json_integer((json_int_t)now));
    return stored ? CHANGE_DELIVERED : CHANGE_INTERRUPTED;
}

static bool on_event(void *arg, const struct http_event *event)
{
    struct changes *self = arg;
    const struct bridge_options *options = &self->bridge->options;
    json_t *json = json_loadb(event->data, event->data_size, JSON_ALLOW_NUL, NULL);
    enum change_result result = CHANGE_IGNORED;
    if (strcmp(event->type, "error") == 0) {
        const long status = (long)json_integer_value(json_object_get(json, "status"));
        self->error_status = status >= 400 ? status : 500;
        cli_must_status(bytes_append(&self->call.answer.body, event->data, event->data_size));
    } else if (strcmp(event->type, "put") == 0 || strcmp(event->type, "delete") == 0) {
        result = self->handler->on_change(self->handler->arg, event->type, json);
    } else if (strcmp(event->type, "gap") == 0) {
        result = record_gap(self, json);
    } else {
        self->handler->on_progress(self->handler->arg);
    }
    json_decref(json);
    if (self->error_status != 0 || result == CHANGE_INTERRUPTED)
        return false;
    self->delivered = self->delivered || result == CHANGE_DELIVERED;
    advance(self, event->id);
    if (self->bridge->stopping)
        return false;
    if (!self->announced)
        LOG_INFO(BRIDGE_LOG, "publishing broker=%s prefix=%s", options->broker, options->publish);
    self->announced = true;
    return true;
}

static bool on_bytes(void *call, const char *data, size_t size)
{
    struct changes *self = call;
    CURL *stream = http_swap_handle(self->requests);
    const bool more = sse_feed(&self->parser, data, size);
    self->requests = http_swap_handle(stream);
    self->call.moved_ns = clock_monotonic_ns(); /* a wait for the broker is not the gateway's silence */
    return more;
}

static void skip_gap(struct changes *self)
{
    json_t *record =
        json_pack("{s:s, s:s}", "prefix", self->bridge->options.publish, "cursor", cli_text(&self->cursor));
    if (!store_dead_letter(self->bridge, "gap", self->call.error, record))
        return;
    set_cursor(self, "");
    self->moved = false;
    self->saved_ns = 0;
}

static void follow_stream(struct changes *self)
{
    struct store_call *call = &self->call;
    const char *prefix = self->bridge->options.publish;
    store_call_init(call, self->bridge, "GET", "/v1/watch?data=true&prefix=", prefix);
    cli_query(&call->path, "from", self->cursor.size > 0 ? cli_text(&self->cursor) : NULL);
    const bool gaps = !self->no_gaps;
    self->no_gaps = false;
    cli_query(&call->path, "gaps", gaps ? "true" : NULL);
    call->request.sink = on_bytes;
    self->parser = (struct sse_parser){.on_event = on_event, .arg = self};
    self->error_status = 0;
    self->announced = false;
    CURLcode code = store_call_attempt(call);
    if (self->error_status != 0) {
        code = CURLE_OK;
        call->answer.status = self->error_status;
    }
    if (store_call_classify(call, code) == STORE_REFUSED) {
        if (call->answer.status == 410)
            skip_gap(self);
        else if (call->answer.status == 400 && gaps)
            self->no_gaps = true;
        else
            bridge_fail(self->bridge, "cannot watch %s: %s", prefix, call->error);
    }
    sse_free(&self->parser);
    store_call_deinit(call);
}

void changes_follow(struct bridge *bridge, const struct change_handler *handler)
{
    struct changes self = {.bridge = bridge, .handler = handler};
    unsigned pause_ms = 0;
    if (!load_cursor(&self))
        return;
    self.gaps = cli_must(json_object());
    do {
        follow_stream(&self);
        if (self.announced)
            pause_ms = 0;
    } while (bridge_back_off(bridge, &pause_ms));
    if (self.moved)
        save_cursor(&self);
    json_decref(self.gaps);
    curl_easy_cleanup(self.requests);
    bytes_free(&self.cursor);
}
