#include "cli/bridge/ingest.h"

#include <mqtt_protocol.h>
#include <stdlib.h>
#include <string.h>

#include "cli/bridge/event_time.h"
#include "cli/bridge/payload.h"
#include "cli/bridge/retained.h"
#include "cli/bridge/store.h"
#include "cli/bridge/topic.h"

#define LETTER_DATA_BYTES_MAX (47u << 20) /* in base64, it fits one write */

struct incoming {
    struct bridge *bridge;
    const char *topic, *key;
    struct slice payload;
    const mosquitto_property *properties;
    uint64_t event_ns; /* 0: none */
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

/* Sets event_ns if it can. Returns what to append to the labels. */
static const char *read_event_time(struct incoming *self)
{
    const struct bridge_options *options = &self->bridge->options;
    if (options->time_property == NULL && options->time_fields.count == 0)
        return "";
    json_t *value = options->time_property != NULL ? user_property(self->properties, options->time_property) : NULL;
    for (size_t i = 0; i < options->time_fields.count && value == NULL; i++)
        value = payload_field(self->payload, options->time_fields.items[i]);
    const char *label = value != NULL ? ",mqtt-time=invalid" : ",mqtt-time=missing";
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
    return "";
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

static bool save_dead_letter(const struct incoming *self, const char *kind, const char *error)
{
    struct bytes data = {0};
    const bool fits = self->payload.size <= LETTER_DATA_BYTES_MAX;
    if (fits)
        cli_base64_encode(self->payload.data, self->payload.size, &data);
    json_t *record = json_pack("{s:s, s:s, s:I, s:s*}", "topic", self->topic, "key", self->key, "size",
                               (json_int_t)self->payload.size, "data", fits ? cli_text(&data) : NULL);
    bytes_free(&data);
    return store_dead_letter(self->bridge, kind, error, record);
}

static bool commit(const struct incoming *self, const char *time_label)
{
    const struct bridge_options *options = &self->bridge->options;
    char *declared_type = NULL, crc[PAYLOAD_CRC_BYTES], labels[128], time[CLI_NUMBER_BYTES];
    (void)mosquitto_property_read_string(self->properties, MQTT_PROP_CONTENT_TYPE, &declared_type, false);
    struct store_call call;
    store_call_init_put(&call, self->bridge, self->key, self->payload, payload_type(self->payload, declared_type));
    free(declared_type);
    (void)snprintf(time, sizeof(time), "%llu", (unsigned long long)self->event_ns);
    if (self->event_ns != 0)
        http_add(&options->common, &call.request, "Sluice-Object-Time", time);
    payload_crc(self->payload, crc);
    (void)snprintf(labels, sizeof(labels), "mqtt-bridge=%s,mqtt-crc=%s%s", options->name, crc, time_label);
    http_add(&options->common, &call.request, "Sluice-Labels", labels);

    const enum store_result result = store_call_send(&call);
    if (result == STORE_DONE) {
        self->bridge->metrics.values[BRIDGE_STORED]++;
        self->bridge->metrics.values[BRIDGE_STORED_BYTES] += self->payload.size;
        self->bridge->metrics.values[BRIDGE_WITHOUT_TIME] += *time_label != '\0';
    }
    const bool done =
        result == STORE_DONE || (result == STORE_REFUSED && save_dead_letter(self, "message", call.error));
    store_call_deinit(&call);
    return done;
}

/* A resumed session has queued every new message with QoS 1, so there a doubtful replay needs no record. */
static bool skip_retained(const struct incoming *self, enum retained_age age, bool resumed)
{
    self->bridge->metrics.values[BRIDGE_RETAINED_SKIPPED]++;
    return age == RETAINED_OLD || resumed ||
           save_dead_letter(self, "retained", "the retained message may be older than the key's value");
}

bool ingest_message(struct bridge *bridge, const struct mosquitto_message *message,
                    const mosquitto_property *properties, bool resumed)
{
    json_t *mark = user_property(properties, BRIDGE_MARK);
    if (mark != NULL) {
        json_decref(mark);
        return true;
    }
    struct bytes key = {0}, topic = {0};
    topic_to_text(message->topic, &topic);
    const bool whole = topic_to_key(bridge->options.prefix, message->topic, &key);
    struct incoming self = {.bridge = bridge,
                            .topic = cli_text(&topic),
                            .key = cli_text(&key),
                            .payload = {message->payload, (size_t)message->payloadlen},
                            .properties = properties};
    const char *time_label = read_event_time(&self);
    /* The flag is set only on what the broker sends because of a subscription, never on a live message. */
    const enum retained_age age =
        message->retain ? retained_judge(bridge, self.key, self.payload, self.event_ns) : RETAINED_NEW;
    bool done = false;
    if (age != RETAINED_NEW)
        done = skip_retained(&self, age, resumed);
    else if (!(message->retain && bridge->stopping))
        done = (whole || save_long_topic(&self)) && commit(&self, time_label);
    bytes_free(&topic);
    bytes_free(&key);
    return done;
}
