#include "gateway/service/inputs/table.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/admin/mirror.h"

struct input_table *input_table_create(void)
{
    struct input_table *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    pthread_mutex_init(&self->lock, NULL);
    self->expectations = json_object();
    self->warnings = json_object();
    if (self->expectations != NULL && self->warnings != NULL)
        return self;
    input_table_destroy(self);
    return NULL;
}

static void entry_destroy(struct input_entry *entry)
{
    free(entry->error);
    free(entry->warning);
    free(entry->kept.error);
    free(entry);
}

void input_table_destroy(struct input_table *self)
{
    if (self == NULL)
        return;
    struct input_entry *entry = self->entries;
    HASH_CLEAR(hh, self->entries);
    while (entry != NULL) {
        struct input_entry *next = entry->hh.next;
        entry_destroy(entry);
        entry = next;
    }
    json_decref(self->expectations);
    json_decref(self->warnings);
    pthread_mutex_destroy(&self->lock);
    free(self);
}

/* --- Entries --- */

static struct input_entry *find(const struct input_table *self, const char *name, size_t size)
{
    struct input_entry *entry = NULL;
    HASH_FIND(hh, self->entries, name, size, entry);
    return entry;
}

static struct input_entry *insert(struct input_table *self, const char *name, size_t size)
{
    struct input_entry *entry = calloc(1, sizeof(*entry) + size + 1);
    if (entry == NULL)
        return NULL;
    memcpy(entry->name, name, size);
    HASH_ADD(hh, self->entries, name, size, entry);
    self->due_ns = 0;
    return entry;
}

bool input_table__add(struct input_table *self, const char *name, size_t size)
{
    const size_t sensors = HASH_COUNT(self->entries) - self->heartbeat_count;
    return find(self, name, size) != NULL || (sensors < INPUTS_SENSORS_MAX && insert(self, name, size) != NULL);
}

void input_table__remove(struct input_table *self, struct input_entry *entry)
{
    self->heartbeat_count -= entry->status.kind != INPUT_SENSOR;
    HASH_DEL(self->entries, entry);
    entry_destroy(entry);
}

void input_table__update(struct input_table *self, struct input_entry *entry, const struct input_record *record,
                         const char *error)
{
    self->heartbeat_count -= entry->status.kind != INPUT_SENSOR;
    self->heartbeat_count += record->status.kind != INPUT_SENSOR;
    entry->status = record->status;
    entry->version = record->version;
    free(entry->error);
    entry->error = error[0] != '\0' ? strdup(error) : NULL;
}

void input_table__schedule(struct input_table *self, struct input_entry *entry, uint64_t due_ns)
{
    entry->due_ns = MIN(entry->due_ns, due_ns);
    self->due_ns = MIN(self->due_ns, entry->due_ns);
}

bool input_table_has(struct input_table *self, const char *name)
{
    pthread_mutex_lock(&self->lock);
    const bool found = find(self, name, strlen(name)) != NULL;
    pthread_mutex_unlock(&self->lock);
    return found;
}

bool input_table_keep_heartbeat(struct input_table *self, const char *name, uint64_t time_ns, const char *error)
{
    pthread_mutex_lock(&self->lock);
    struct input_entry *entry = self->alone ? find(self, name, strlen(name)) : NULL;
    if (entry != NULL) {
        free(entry->kept.error);
        entry->kept.error = error != NULL ? strdup(error) : NULL;
        entry->kept.written_ns = time_ns;
        entry->kept.seen_ns = error == NULL ? time_ns : entry->kept.seen_ns;
    }
    pthread_mutex_unlock(&self->lock);
    return entry != NULL;
}

bool input_table_has_room(struct input_table *self)
{
    pthread_mutex_lock(&self->lock);
    const bool room = self->heartbeat_count < INPUTS_HEARTBEAT_MAX;
    pthread_mutex_unlock(&self->lock);
    return room;
}

/* --- Expectations --- */

/* Steps from the name itself to the root. Start with *size = strlen(name) + 1. NULL: there is no further one. */
static const json_t *next_covering(const struct input_table *self, const char *name, size_t *size)
{
    while (*size > 0) {
        --*size;
        const bool ends = *size == 0 || name[*size] == '\0' || name[*size] == '/';
        const json_t *expectation = ends ? json_object_getn(self->expectations, name, *size) : NULL;
        if (expectation != NULL)
            return expectation;
    }
    return NULL;
}

uint64_t input_table__expected_ms(const struct input_table *self, const char *name)
{
    size_t size = strlen(name) + 1;
    for (const json_t *each; (each = next_covering(self, name, &size)) != NULL;)
        if (json_object_get(each, "every_ms") != NULL)
            return (uint64_t)json_integer_value(json_object_get(each, "every_ms"));
    return 0;
}

json_t *input_table__notice_keys(const struct input_table *self, const char *name)
{
    json_auto_t *keys = json_array();
    size_t size = strlen(name) + 1;
    for (const json_t *each; (each = next_covering(self, name, &size)) != NULL;) {
        const char *notify = json_string_value(json_object_get(each, "notify"));
        if (notify != NULL && json_array_append_new(keys, json_sprintf("%s%s", notify, name)) != 0)
            return NULL;
    }
    return json_incref(keys);
}

/* --- Loading. Several loads can overlap, because the newer record always wins. --- */

struct load {
    struct input_table *table;
    struct inputs_caller caller; /* its argument is this load */
    bool force;
    uint64_t restore;     /* the map's, when the load began */
    json_t *expectations; /* until the table has them */
    sluice_done done;
    void *arg;
};

static void finish(struct load *self, enum sluice_status status, const char *detail)
{
    self->done(self->arg, &(struct sluice_answer){.status = status, .detail = detail});
    json_decref(self->expectations);
    free(self);
}

/* Before any input of the same listing: a check forgets a sensor whose expectation it does not know. */
static void install_expectations(struct load *self, uint64_t at_ns)
{
    struct input_table *table = self->table;
    json_auto_t *loaded = self->expectations;
    self->expectations = NULL;
    if (loaded == NULL || at_ns < table->expectations_ns)
        return;
    table->expectations_ns = at_ns;
    if (json_equal(loaded, table->expectations))
        return;
    json_decref(table->expectations);
    table->expectations = json_incref(loaded);
    for (struct input_entry *entry = table->entries; entry != NULL; entry = entry->hh.next)
        if (entry->warning != NULL || (entry->status.kind == INPUT_SENSOR &&
                                       entry->status.every_ms != input_table__expected_ms(table, entry->name)))
            input_table__schedule(table, entry, 0);
}

/* False: no memory. */
static bool load_object(struct load *self, const struct sluice_object *object, uint64_t at_ns)
{
    const size_t size = strlen(EXPECTATION_PREFIX);
    if (object->key_size > size && memcmp(object->key, EXPECTATION_PREFIX, size) == 0) {
        json_t *expectation = expectation_decode(object);
        const char *prefix = json_string_value(json_object_get(expectation, "prefix"));
        return expectation == NULL || json_object_set_new(self->expectations, prefix, expectation) == 0;
    }
    struct input_record record;
    if (!input_decode(object, &record))
        return true;
    install_expectations(self, at_ns);
    struct input_entry *entry = find(self->table, record.name, strlen(record.name));
    entry = entry != NULL ? entry : insert(self->table, record.name, strlen(record.name));
    if (entry != NULL && record.version > entry->version) {
        input_table__update(self->table, entry, &record, record.error);
        input_table__schedule(self->table, entry, 0);
    }
    return entry != NULL;
}

static void list(struct load *self, const char *cursor);

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct load *self = arg;
    if (answer->status != SLUICE_OK) {
        finish(self, answer->status, answer->detail);
        return;
    }
    bool good = true;
    pthread_mutex_lock(&self->table->lock);
    for (size_t i = 0; good && i < answer->object_count; i++)
        good = load_object(self, &answer->objects[i], answer->at_ns);
    if (good && answer->cursor == NULL) {
        install_expectations(self, answer->at_ns);
        self->table->loaded_ns = MAX(self->table->loaded_ns, answer->at_ns);
        self->table->restore = self->restore;
    }
    pthread_mutex_unlock(&self->table->lock);
    if (good && answer->cursor != NULL)
        list(self, answer->cursor);
    else
        finish(self, good ? SLUICE_OK : SLUICE_MEMORY, good ? "" : "no memory; try again");
}

static void list(struct load *self, const char *cursor)
{
    const struct sluice_list request = {.call = {.timeout_ms = self->caller.timeout_ms, .admin = true},
                                        .prefix = INPUTS_PREFIX,
                                        .prefix_size = strlen(INPUTS_PREFIX),
                                        .cursor = cursor,
                                        .values = true};
    sluice_list(self->caller.client, &request, on_page, self);
}

static void on_last_change(void *arg, const struct sluice_answer *answer)
{
    struct load *self = arg;
    if (answer->status != SLUICE_OK && !inputs_absent(answer)) {
        finish(self, answer->status, answer->detail);
        return;
    }
    const uint64_t changed_ns = answer->status == SLUICE_OK ? answer->objects[0].time_ns : 1;
    pthread_mutex_lock(&self->table->lock);
    const bool current = self->table->loaded_ns >= changed_ns && self->table->restore == self->restore;
    pthread_mutex_unlock(&self->table->lock);
    if ((current && !self->force) || (answer->status != SLUICE_OK && !inputs_have_pool(self->caller.client)))
        finish(self, SLUICE_OK, "");
    else if ((self->expectations = json_object()) != NULL)
        list(self, NULL);
    else
        finish(self, SLUICE_MEMORY, "no memory; try again");
}

void input_table_refresh(struct input_table *self, const struct inputs_caller *caller, bool force, sluice_done done)
{
    struct load *load = malloc(sizeof(*load));
    if (load == NULL) {
        done(caller->arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = "no memory; try again"});
        return;
    }
    *load = (struct load){.table = self, .caller = *caller, .force = force, .done = done, .arg = caller->arg};
    const struct map *map = sluice__map(caller->client);
    load->restore = map != NULL ? map->image.since : 0;
    load->caller.arg = load;
    inputs_get(&load->caller, INPUTS_CHANGE_KEY, true, on_last_change);
}
