/* One check of an input:
 *
 *   1. Read its record, and its last sign of life.
 *   2. Reach a verdict, and store the record if it has changed and no other gateway was faster.
 *   3. If its state has not been announced, write the notices, and store that.
 *   4. Delete the record if the input is forgotten.
 *
 * After a failure, the next check starts over. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_labels.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "gateway/service/inputs/monitor__.h"
#include "gateway/service/inputs/verdict.h"

#define RETRY_NS        (5 * NS_PER_S)
#define NOTICE_RETRY_NS (15 * NS_PER_S)

struct check {
    struct input_monitor *monitor;
    struct input_entry *entry;
    struct inputs_caller caller;
    void (*done)(struct input_monitor *);
    struct input_record record;
    struct evidence evidence;
    struct verdict verdict;
    enum input_state stored_state;
    json_t *notice_keys;
    size_t notices_done;
    char *warning; /* about a notice that has failed */
};

static void destroy(struct check *self)
{
    struct input_monitor *monitor = self->monitor;
    void (*done)(struct input_monitor *) = self->done;
    json_decref(self->notice_keys);
    free(self->warning);
    free(self);
    done(monitor);
}

static void release(struct input_table *table, struct input_entry *entry, uint64_t wait_ns)
{
    pthread_mutex_lock(&table->lock);
    entry->busy = false;
    input_table__schedule(table, entry, clock_monotonic_ns() + wait_ns);
    pthread_mutex_unlock(&table->lock);
}

/* Ends the check, and leaves the entry as it is. */
static void retry(struct check *self, uint64_t wait_ns)
{
    release(self->monitor->table, self->entry, wait_ns);
    destroy(self);
}

static void show_verdict(struct check *self)
{
    struct input_table *table = self->monitor->table;
    const bool has_error = self->record.status.state == INPUT_SILENT && self->evidence.activity.error[0] != '\0';
    pthread_mutex_lock(&table->lock);
    input_table__update(table, self->entry, &self->record,
                        has_error ? self->evidence.activity.error : self->record.error);
    pthread_mutex_unlock(&table->lock);
}

/* Ends the check, and shows its verdict. */
static void conclude(struct check *self, uint64_t wait_ns)
{
    struct input_table *table = self->monitor->table;
    show_verdict(self);
    pthread_mutex_lock(&table->lock);
    free(self->entry->warning);
    self->entry->warning = self->warning;
    self->warning = NULL;
    pthread_mutex_unlock(&table->lock);
    retry(self, wait_ns);
}

/* Ends the check of an input that has no record. */
static void drop(struct check *self)
{
    struct input_table *table = self->monitor->table;
    pthread_mutex_lock(&table->lock);
    const bool reloaded = self->entry->due_ns != UINT64_MAX; /* it may have a new record by now */
    if (!reloaded)
        input_table__remove(table, self->entry);
    pthread_mutex_unlock(&table->lock);
    if (reloaded)
        retry(self, 0);
    else
        destroy(self);
}

/* --- Forgetting --- */

static void on_heartbeat_deleted(void *arg, const struct sluice_answer *answer)
{
    (void)answer;
    drop(arg);
}

static void on_deleted(void *arg, const struct sluice_answer *answer)
{
    struct check *self = arg;
    char key[INPUTS_KEY_BYTES];
    const struct sluice_operation delete = {
        .kind = SLUICE_DELETE, .key = inputs_key(HEARTBEAT_PREFIX, self->record.name, key), .if_present = true};
    if (answer->status != SLUICE_OK)
        conclude(self, answer->status == SLUICE_CONDITION_FAILED ? 0 : RETRY_NS);
    else if (self->record.status.kind == INPUT_SENSOR)
        drop(self);
    else
        inputs_write(&self->caller, delete, on_heartbeat_deleted);
}

static void forget(struct check *self)
{
    char key[INPUTS_KEY_BYTES];
    const struct sluice_operation delete = {.kind = SLUICE_DELETE,
                                            .key = inputs_key(INPUT_PREFIX, self->record.name, key),
                                            .if_match = true,
                                            .if_version = self->record.version};
    inputs_write(&self->caller, delete, on_deleted);
}

/* --- Notices --- */

static void on_saved(void *arg, const struct sluice_answer *answer);
static void next_notice(struct check *self);

static const char *notice_key(const struct check *self)
{
    return json_string_value(json_array_get(self->notice_keys, self->notices_done));
}

static void on_notice(void *arg, const struct sluice_answer *answer)
{
    struct check *self = arg;
    if (answer->status == SLUICE_CONDITION_FAILED) { /* most likely, another gateway has written it */
        conclude(self, 0);
        return;
    }
    if (answer->status != SLUICE_OK && self->warning == NULL &&
        asprintf(&self->warning, "the notice %s cannot be written: %s", notice_key(self), answer->detail) < 0) {
        self->warning = NULL;
        conclude(self, NOTICE_RETRY_NS);
        return;
    }
    self->notices_done++;
    next_notice(self);
}

static void emit_notice(const struct input_record *record, struct emit *out)
{
    static const char *const phrases[INPUT_STATES] = {"is back", "is silent", "was dismissed"};
    const bool explained = record->status.state == INPUT_SILENT && record->error[0] != '\0';
    char message[KEY_BYTES_MAX + INPUT_ERROR_BYTES_MAX + 64];
    (void)snprintf(message, sizeof(message), "%s %s %s%s%s", input_kind_names[record->status.kind], record->name,
                   phrases[record->status.state], explained ? ": " : "", explained ? record->error : "");
    emit_char(out, '{');
    input_emit(out, record->name, &record->status, record->error);
    emit_text(out, ",\"message\":");
    emit_string(out, message, strlen(message));
    emit_char(out, '}');
}

static void on_last_notice(void *arg, const struct sluice_answer *answer)
{
    struct check *self = arg;
    const struct input_status *status = &self->record.status;
    const struct sluice_object *last = answer->status == SLUICE_OK ? &answer->objects[0] : NULL;
    struct sluice_label label;
    const bool written = last != NULL && last->object_time_ns >= status->since_ns &&
                         sluice_labels_find(last->labels, last->labels_size, NOTICE_LABEL, &label);
    if (written || (last == NULL && !inputs_absent(answer))) {
        on_notice(self, answer);
        return;
    }
    char labels[64];
    struct emit text = {0};
    emit_notice(&self->record, &text);
    const int labels_size = snprintf(labels, sizeof(labels), NOTICE_LABEL "=%s\n", input_state_names[status->state]);
    const struct sluice_operation put = {.kind = SLUICE_PUT,
                                         .key = notice_key(self),
                                         .data = text.out.data,
                                         .data_size = text.out.size,
                                         .if_absent = last == NULL,
                                         .if_match = last != NULL,
                                         .if_version = last != NULL ? last->version : 0,
                                         .if_epoch = last != NULL ? last->epoch : 0,
                                         .has_object_time = true,
                                         .object_time_ns = status->since_ns,
                                         .labels = labels,
                                         .labels_size = (size_t)labels_size};
    if (text.failed)
        conclude(self, RETRY_NS);
    else
        inputs_write(&self->caller, put, on_notice);
    emit_free(&text);
}

static void next_notice(struct check *self)
{
    if (notice_key(self) != NULL) {
        inputs_get(&self->caller, notice_key(self), true, on_last_notice);
    } else if (self->warning != NULL) {
        conclude(self, MIN(self->verdict.wait_ns, NOTICE_RETRY_NS));
    } else {
        self->record.status.unannounced = false;
        input_save(&self->caller, &self->record, on_saved);
    }
}

/* --- The verdict --- */

static void follow_up(struct check *self)
{
    if (self->record.status.unannounced) {
        show_verdict(self); /* whoever gets the notice may ask for the state */
        next_notice(self);
    } else if (self->verdict.forgotten) {
        forget(self);
    } else {
        conclude(self, self->verdict.wait_ns);
    }
}

static void on_saved(void *arg, const struct sluice_answer *answer)
{
    struct check *self = arg;
    const struct input_record *record = &self->record;
    if (answer->status == SLUICE_CONDITION_FAILED) {
        retry(self, 0);
    } else if (answer->status != SLUICE_OK) {
        conclude(self, RETRY_NS); /* a full disk must not hide the camera that it has stopped */
    } else {
        if (record->status.state == INPUT_SILENT && self->stored_state != INPUT_SILENT)
            LOG_WARN("gateway", "the %s %s is silent", input_kind_names[record->status.kind], record->name);
        self->stored_state = record->status.state;
        self->record.version = answer->objects[0].version;
        follow_up(self);
    }
}

static void judge(struct check *self)
{
    struct input_entry *entry = self->entry;
    struct input_table *table = self->monitor->table;
    struct input_status *status = &self->record.status;
    const bool is_new = self->record.version == 0;
    pthread_mutex_lock(&table->lock);
    self->evidence.expected_ms = input_table__expected_ms(table, entry->name);
    self->notice_keys = input_table__notice_keys(table, entry->name);
    pthread_mutex_unlock(&table->lock);
    if (is_new && (self->evidence.expected_ms == 0 || self->evidence.activity.seen_ns == 0)) {
        drop(self);
        return;
    }
    if (self->notice_keys == NULL) {
        retry(self, RETRY_NS);
        return;
    }
    if (is_new)
        *status = (struct input_status){.since_ns = self->evidence.now_ns, .last_seen_ns = entry->seen_ns};
    self->stored_state = status->state;
    self->verdict = verdict_reach(&self->record, &self->evidence);
    if (self->verdict.changed && json_array_size(self->notice_keys) == 0)
        status->unannounced = false;
    if (self->verdict.changed)
        input_save(&self->caller, &self->record, on_saved);
    else
        follow_up(self);
}

static void add_kept_heartbeat(struct check *self)
{
    const struct input_entry *entry = self->entry;
    struct input_activity *activity = &self->evidence.activity;
    pthread_mutex_lock(&self->monitor->table->lock);
    activity->seen_ns = MAX(activity->seen_ns, entry->kept.seen_ns);
    if (entry->kept.written_ns > activity->written_ns) {
        activity->written_ns = entry->kept.written_ns;
        (void)snprintf(activity->error, sizeof(activity->error), "%s",
                       entry->kept.error != NULL ? entry->kept.error : "");
    }
    pthread_mutex_unlock(&self->monitor->table->lock);
}

static void on_activity(void *arg, const struct sluice_answer *answer)
{
    struct check *self = arg;
    struct input_entry *entry = self->entry;
    struct input_activity *activity = &self->evidence.activity;
    const bool is_sensor = self->record.status.kind == INPUT_SENSOR, found = answer->status == SLUICE_OK;
    const bool failed = !found && !inputs_absent(answer) && answer->status != SLUICE_TRIGGER_POOL;
    /* A restart loses all heartbeats, and the input needs time to send another. */
    if (failed || (!is_sensor && !found && !entry->lacked_heartbeat))
        entry->disturbed_ns = clock_monotonic_ns();
    if (failed) {
        retry(self, RETRY_NS);
        return;
    }
    entry->lacked_heartbeat = !found;
    if (found && is_sensor)
        activity->written_ns = activity->seen_ns = answer->objects[0].time_ns;
    else if (found)
        input_decode_heartbeat(&answer->objects[0], activity);
    add_kept_heartbeat(self);
    entry->seen_ns = MAX(entry->seen_ns, activity->seen_ns);
    self->evidence.remembered_ns = entry->seen_ns;
    self->evidence.now_ns = sluice_now_ns(self->caller.client);
    self->evidence.calm_ns = clock_monotonic_ns() - MAX(entry->disturbed_ns, self->monitor->disturbed_ns);
    judge(self);
}

static void on_record(void *arg, const struct sluice_answer *answer)
{
    struct check *self = arg;
    char key[INPUTS_KEY_BYTES];
    (void)snprintf(self->record.name, sizeof(self->record.name), "%s", self->entry->name);
    if (answer->status != SLUICE_OK && !inputs_absent(answer))
        retry(self, RETRY_NS);
    else if (answer->status == SLUICE_OK && !input_decode(&answer->objects[0], &self->record))
        drop(self);
    else if (self->record.status.kind == INPUT_SENSOR) /* also without a record */
        inputs_get(&self->caller, self->record.name, true, on_activity);
    else
        inputs_get(&self->caller, inputs_key(HEARTBEAT_PREFIX, self->record.name, key), false, on_activity);
}

void check__start(struct input_monitor *monitor, struct input_entry *entry, void (*done)(struct input_monitor *))
{
    struct check *self = calloc(1, sizeof(*self));
    char key[INPUTS_KEY_BYTES];
    if (self == NULL) {
        release(monitor->table, entry, RETRY_NS);
        done(monitor);
        return;
    }
    self->monitor = monitor;
    self->entry = entry;
    self->caller = (struct inputs_caller){.client = monitor->service->client, .arg = self};
    self->done = done;
    inputs_get(&self->caller, inputs_key(INPUT_PREFIX, entry->name, key), false, on_record);
}
