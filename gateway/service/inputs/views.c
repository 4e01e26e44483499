/* The table as listings and as metrics. */
#include <stdlib.h>
#include <string.h>

#include "core/base/metrics/prometheus.h"
#include "gateway/service/inputs/table.h"

#define WARNINGS_MAX 20U /* about notices; one full pool can fail those of all inputs */

static bool is_visible(const struct service_call *call, const char *name)
{
    const char *why = NULL, *prefix = service_text(call, "prefix");
    return (prefix == NULL || strncmp(name, prefix, strlen(prefix)) == 0) &&
           auth_pool(call->subject, call->operation->role, name, strlen(name), &why) == SLUICE_OK;
}

/* A new sensor has no status until its first check. */
static bool shows(const struct service_call *call, const struct input_entry *entry)
{
    return entry->status.since_ns != 0 && is_visible(call, entry->name);
}

/* Returns how many there are. `out` may be NULL. */
static size_t emit_warnings(const struct input_table *self, const struct service_call *call, struct emit *out)
{
    size_t count = 0;
    const char *prefix = NULL;
    const json_t *warning = NULL;
    json_object_foreach(self->warnings, prefix, warning)
    {
        if (!is_visible(call, prefix))
            continue;
        if (out != NULL) {
            emit_text(out, count > 0 ? "," : "");
            emit_string(out, json_string_value(warning), json_string_length(warning));
        }
        count++;
    }
    const size_t most = count + WARNINGS_MAX;
    for (const struct input_entry *entry = self->entries; entry != NULL && count < most; entry = entry->hh.next) {
        if (entry->warning == NULL || !shows(call, entry))
            continue;
        if (out != NULL) {
            emit_text(out, count > 0 ? "," : "");
            emit_string(out, entry->warning, strlen(entry->warning));
        }
        count++;
    }
    return count;
}

static int by_name(const void *left, const void *right)
{
    return strcmp((*(const struct input_entry *const *)left)->name, (*(const struct input_entry *const *)right)->name);
}

static void emit_inputs(const struct input_table *self, const struct service_call *call,
                        const struct input_entry **chosen, struct emit *out)
{
    const char *state = service_text(call, "state");
    size_t counts[INPUT_STATES] = {0}, count = 0;
    for (const struct input_entry *entry = self->entries; entry != NULL; entry = entry->hh.next) {
        if (!shows(call, entry))
            continue;
        counts[entry->status.state]++;
        if (state == NULL || strcmp(state, input_state_names[entry->status.state]) == 0)
            chosen[count++] = entry;
    }
    qsort((void *)chosen, count, sizeof(void *), by_name);
    emit_text(out, "{\"inputs\":[");
    for (size_t i = 0; i < count; i++) {
        emit_text(out, i > 0 ? ",{" : "{");
        input_emit(out, chosen[i]->name, &chosen[i]->status, chosen[i]->error);
        emit_char(out, '}');
    }
    emit_char(out, ']');
    for (size_t i = 0; i < INPUT_STATES; i++) {
        emit_text(out, ",\"");
        emit_text(out, input_state_names[i]);
        emit_text(out, "\":");
        emit_u64(out, counts[i]);
    }
    emit_text(out, ",\"warnings\":[");
    (void)emit_warnings(self, call, out);
    emit_text(out, "]}");
}

void input_table_emit_inputs(struct input_table *self, const struct service_call *call, struct emit *out)
{
    pthread_mutex_lock(&self->lock);
    const struct input_entry **chosen =
        (const struct input_entry **)calloc(HASH_COUNT(self->entries) + 1, sizeof(void *));
    if (chosen != NULL)
        emit_inputs(self, call, chosen, out);
    else
        out->failed = true;
    pthread_mutex_unlock(&self->lock);
    free((void *)chosen);
}

static int by_text(const void *left, const void *right)
{
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

void input_table_emit_expectations(struct input_table *self, const struct service_call *call, struct emit *out)
{
    pthread_mutex_lock(&self->lock);
    const char **chosen = (const char **)calloc(json_object_size(self->expectations) + 1, sizeof(void *));
    size_t count = 0;
    out->failed |= chosen == NULL;
    for (void *at = json_object_iter(self->expectations); chosen != NULL && at != NULL;
         at = json_object_iter_next(self->expectations, at))
        if (is_visible(call, json_object_iter_key(at)))
            chosen[count++] = json_object_iter_key(at);
    if (count > 0)
        qsort((void *)chosen, count, sizeof(void *), by_text);
    emit_text(out, "{\"expectations\":[");
    for (size_t i = 0; i < count; i++) {
        emit_text(out, i > 0 ? "," : "");
        expectation_emit(out, json_object_get(self->expectations, chosen[i]));
    }
    emit_text(out, "]}");
    pthread_mutex_unlock(&self->lock);
    free((void *)chosen);
}

void input_table_emit_metrics(struct input_table *self, const struct service_call *call, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed};
    long long counts[INPUT_STATES] = {0};
    pthread_mutex_lock(&self->lock);
    if (self->entries != NULL || json_object_size(self->warnings) > 0) {
        prometheus_begin(&page, "sluice_input_silent",
                         "1 while an input has missed its deadline. A sensor has a series only while it is silent.");
        for (const struct input_entry *entry = self->entries; entry != NULL; entry = entry->hh.next) {
            const struct input_status *status = &entry->status;
            if (!shows(call, entry))
                continue;
            counts[status->state]++;
            if (status->state == INPUT_SILENT || (status->state == INPUT_OK && status->kind != INPUT_SENSOR))
                prometheus_integer(
                    &page,
                    PROMETHEUS_LABELS({"input", .text = entry->name}, {"kind", .text = input_kind_names[status->kind]}),
                    status->state == INPUT_SILENT);
        }
        prometheus_begin(&page, "sluice_inputs", "Cameras, bridges, backups, jobs and sensors, by state.");
        for (size_t i = 0; i < INPUT_STATES; i++)
            prometheus_integer(&page, PROMETHEUS_LABELS({"state", .text = input_state_names[i]}), counts[i]);
        prometheus_single(&page, "sluice_input_warnings", emit_warnings(self, call, NULL),
                          "Expectations with keys that are not monitored, and notices that cannot be written.");
    }
    pthread_mutex_unlock(&self->lock);
}
