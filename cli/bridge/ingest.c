#include "cli/bridge/ingest.h"

#include <mqtt_protocol.h>
#include <stdlib.h>
#include <string.h>

#include "cli/bridge/event_time.h"
#include "cli/bridge/payload.h"
#include "cli/bridge/retained.h"
#include "cli/bridge/store.h"
#include "cli/bridge/topic.h"
#include "core/base/text.h"

#define LETTER_DATA_BYTES_MAX (47u << 20) /* in base64, it fits one write */

struct incoming {
    struct bridge *bridge;
    const char *topic, *key;
    struct slice payload;
    const mosquitto_property *properties;
    uint64_t event_ns; /* 0: none */
    uint16_t packet;   /* 0 with QoS 0 */
    const char *time_label;
    bool key_is_whole;
};

/* The caller's JSON string, or NULL. */
static json_t *user_property(const mosquitto_property *list, const char *wanted)
{
    json_t *found = NULL;
    for (bool skip = false; list != NULL && found == NULL; skip = true) {
        char *name = NULL, *value = NULL;
        list = mosquitto_property_read_string_pair(list, MQTT_PROP_USER_PROPERTY, &name, &value, skip);
        if (name != NULL && strcmp(name, wanted) == 0)
            found = cli_must(json_string_nocheck(value != NULL ? value : ""));
        free(name);
        free(value);
    }
    return found;
}

/* Sets event_ns if it can. Returns the value of the label mqtt-time, or NULL. */
static const char *read_event_time(struct incoming *self)
{
    const struct bridge_options *options = &self->bridge->options;
    if (options->time_property == NULL && options->time_fields.count == 0)
        return NULL;
    json_t *value = options->time_property != NULL ? user_property(self->properties, options->time_property) : NULL;
    for (size_t i = 0; i < options->time_fields.count && value == NULL; i++)
        value = payload_field(self->payload, options->time_fields.items[i]);
    const char *label = value != NULL ? "invalid" : "missing";
    const char *error = "the message has no such JSON field or property";
    uint64_t ns = 0;
    if (value != NULL)
        error = event_time_read(value, clock_realtime_ns(), &ns);
    json_decref(value);
    if (error != NULL) {
        if (repeat_is_new(clock_monotonic_ns(), "event time: %s", error))
            LOG_WARN(BRIDGE_LOG, "no event time for %.200s: %s", self->key, error);
        return label;
    }
    self->event_ns = ns;
    return NULL;
}

static bool save_long_topic(const struct incoming *self)
{
    char name[sizeof("topics/") + TOPIC_HASH_DIGITS];
    (void)snprintf(name, sizeof(name), "topics/%s", self->key + strlen(self->key) - TOPIC_HASH_DIGITS);
    json_t *saved = NULL;
    const bool done = store_load_state(self->bridge, name, &saved) &&
                      (saved != NULL || store_save_note(self->bridge, name, json_pack("{s:s}", "topic", self->topic)));
    json_decref(saved);
    return done;
}

static json_t *dead_letter(const struct ingest *self, size_t index)
{
    const struct put *put = &self->puts[index];
    struct bytes data = {0};
    const bool fits = put->value.size <= LETTER_DATA_BYTES_MAX;
    if (fits)
        cli_base64_encode(put->value.data, put->value.size, &data);
    json_t *record = json_pack("{s:s, s:s, s:I, s:s*, s:s, s:s}", "topic", self->sources[index].topic, "key", put->key,
                               "size", (json_int_t)put->value.size, "data", fits ? cli_text(&data) : NULL, "kind",
                               self->sources[index].kind, "error", put->error);
    bytes_free(&data);
    return cli_must(record);
}

static void init_letter(const struct ingest *self, size_t index, struct put *out)
{
    char name[STORE_LETTER_NAME_BYTES], key[KEY_BYTES_MAX + 1];
    store_name_letter(self->sources[index].kind, name);
    (void)snprintf(key, sizeof(key), "%s%s", self->bridge->options.state, name);
    json_t *record = dead_letter(self, index);
    char *text = cli_must(json_dumps(record, JSON_COMPACT));
    json_decref(record);
    put_init(out, key, (struct slice){text, strlen(text)}, "application/json");
    free(text);
}

/* The letters share a commit too. store_dead_letter deals with one that the store refuses. */
static bool save_dead_letters(const struct ingest *self)
{
    struct put *letters = cli_must(calloc(self->count + 1, sizeof(*letters)));
    size_t count = 0, indexes[BRIDGE_IN_FLIGHT_MAX];
    for (size_t i = 0; i < self->count; i++)
        if (self->puts[i].state == PUT_REFUSED) {
            init_letter(self, i, &letters[count]);
            indexes[count++] = i;
        }
    bool done = puts_send(self->bridge, letters, count);
    for (size_t i = 0; i < count; i++) {
        const char *error = self->puts[indexes[i]].error;
        if (letters[i].state == PUT_STORED) {
            self->bridge->metrics.values[BRIDGE_DEAD_LETTERS]++;
            LOG_WARN(BRIDGE_LOG, "dead letter %s: %s", letters[i].key, error);
        } else if (done) {
            done =
                store_dead_letter(self->bridge, self->sources[indexes[i]].kind, error, dead_letter(self, indexes[i]));
        }
        put_deinit(&letters[i]);
    }
    free(letters);
    return done;
}

static void drop_last(struct ingest *self)
{
    self->count--;
    self->bytes -= self->puts[self->count].value.size + strlen(self->sources[self->count].topic);
    put_deinit(&self->puts[self->count]);
    free(self->sources[self->count].topic);
}

void ingest_discard(struct ingest *self)
{
    while (self->count > 0)
        drop_last(self);
}

bool ingest_commit(struct ingest *self)
{
    const uint64_t began_ns = clock_monotonic_ns();
    bool done = puts_send(self->bridge, self->puts, self->count);
    for (const struct put *put = self->puts; put < self->puts + self->count; put++) {
        if (put->state != PUT_STORED)
            continue;
        self->bridge->metrics.values[BRIDGE_STORED]++;
        self->bridge->metrics.values[BRIDGE_STORED_BYTES] += put->value.size;
        self->bridge->metrics.values[BRIDGE_WITHOUT_TIME] += json_object_get(put->labels, "mqtt-time") != NULL;
        self->bridge->metrics.values[BRIDGE_LATE] += put->late;
        if (put->late)
            late_log_add(&self->late, put->key, put->event_ns);
    }
    late_log_flush(&self->late, BRIDGE_LOG, false);
    done = done && save_dead_letters(self);
    ingest_discard(self);
    self->repeats.busy_ns += clock_monotonic_ns() - began_ns;
    return done;
}

static struct put *append(struct ingest *self, const struct incoming *message, const char *kind)
{
    char *declared_type = NULL, crc[PAYLOAD_CRC_BYTES];
    struct put *put = &self->puts[self->count];
    (void)mosquitto_property_read_string(message->properties, MQTT_PROP_CONTENT_TYPE, &declared_type, false);
    put_init(put, message->key, message->payload, payload_type(message->payload, declared_type));
    free(declared_type);
    payload_crc(message->payload, crc);
    put->labels = cli_must(json_pack("{s:s, s:s, s:s*}", "mqtt-bridge", self->bridge->options.name, "mqtt-crc", crc,
                                     "mqtt-time", message->time_label));
    put->event_ns = message->event_ns;
    self->sources[self->count].topic = cli_must(strdup(message->topic));
    self->sources[self->count++].kind = kind;
    self->bytes += message->payload.size + strlen(message->topic);
    return put;
}

static bool has_key(const struct ingest *self, const char *key)
{
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->puts[i].key, key) == 0)
            return true;
    return false;
}

static bool add_live(struct ingest *self, const struct incoming *message)
{
    if (!message->key_is_whole && !save_long_topic(message))
        return false;
    struct put *put = append(self, message, "message");
    if (repeats_take(&self->repeats, self->bridge->options.name, message->packet, put)) {
        self->bridge->metrics.values[BRIDGE_REPEATS]++;
        drop_last(self);
    }
    return true;
}

static bool add_retained(struct ingest *self, const struct incoming *message, bool resumed)
{
    /* It is compared with its key's history, which must have the earlier messages. */
    if (has_key(self, message->key) && !ingest_commit(self))
        return false;
    const enum retained_age age = retained_judge(self->bridge, message->key, message->payload, message->event_ns);
    if (age == RETAINED_NEW)
        return !self->bridge->stopping && add_live(self, message);
    self->bridge->metrics.values[BRIDGE_RETAINED_SKIPPED]++;
    /* A resumed session has queued every new message with QoS 1, so there a doubtful replay needs no record. */
    if (age == RETAINED_UNDECIDED && !resumed) {
        struct put *put = append(self, message, "retained");
        put->state = PUT_REFUSED;
        put->error = cli_must(strdup("the retained message may be older than the key's value"));
    }
    return true;
}

bool ingest_add(struct ingest *self, const struct mosquitto_message *message, const mosquitto_property *properties,
                bool resumed)
{
    struct bridge *bridge = self->bridge;
    if (self->count == BRIDGE_IN_FLIGHT_MAX && !ingest_commit(self))
        return false;
    json_t *mark = user_property(properties, BRIDGE_MARK);
    if (mark != NULL) {
        json_decref(mark);
        return true;
    }
    struct bytes key = {0}, topic = {0};
    topic_to_text(message->topic, &topic);
    const bool whole = topic_to_key(bridge->options.prefix, message->topic, &key);
    struct incoming incoming = {.bridge = bridge,
                                .topic = cli_text(&topic),
                                .key = cli_text(&key),
                                .key_is_whole = whole,
                                .packet = message->qos > 0 ? (uint16_t)message->mid : 0,
                                .payload = {message->payload, (size_t)message->payloadlen},
                                .properties = properties};
    incoming.time_label = read_event_time(&incoming);
    /* The flag is set only on what the broker sends because of a subscription, never on a live message. */
    const bool done = message->retain ? add_retained(self, &incoming, resumed) : add_live(self, &incoming);
    bytes_free(&topic);
    bytes_free(&key);
    return done;
}
