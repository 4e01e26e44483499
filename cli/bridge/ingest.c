#include "cli/bridge/ingest.h"

#include <mqtt_protocol.h>
#include <stdlib.h>
#include <string.h>

#include "cli/bridge/event_time.h"
#include "cli/bridge/payload.h"
#include "cli/bridge/store.h"
#include "cli/bridge/topic.h"

struct incoming {
    struct bridge *bridge;
    const char *topic, *key;
    struct slice payload;
    const mosquitto_property *properties;
};

/* The caller's JSON string, or NULL. */
static json_t *user_property(const mosquitto_property *list, const char *wanted)
{
    json_t *found = NULL;
    for (bool skip = false; list != NULL && found == NULL; skip = true) {
        char *name = NULL, *value = NULL;
        list = mosquitto_property_read_string_pair(list, MQTT_PROP_USER_PROPERTY, &name, &value, skip);
        if (name != NULL && strcmp(name, wanted) == 0)
            found = cli_must(json_string(value));
        free(name);
        free(value);
    }
    return found;
}

/* Adds the header if it can. Returns what to append to the labels. */
static const char *add_event_time(const struct incoming *self, const json_t *document, struct http_request *request)
{
    const struct bridge_options *options = &self->bridge->options;
    if (options->time_property == NULL && options->time_fields.count == 0)
        return "";
    json_t *property = options->time_property != NULL ? user_property(self->properties, options->time_property) : NULL;
    const json_t *value = property;
    for (size_t i = 0; i < options->time_fields.count && value == NULL; i++)
        value = payload_field(document, options->time_fields.items[i]);
    const char *label = value != NULL ? ",mqtt-time=invalid" : ",mqtt-time=missing";
    const char *error = document == NULL && options->time_fields.count > 0
                            ? "the payload is not a JSON object or array"
                            : "the message has no such field or property";
    uint64_t ns = 0;
    if (value != NULL)
        error = event_time_read(value, clock_realtime_ns(), &ns);
    json_decref(property);
    if (error != NULL) {
        if (repeat_is_new(clock_monotonic_ns(), "event time: %s", error))
            LOG_WARN(BRIDGE_LOG, "no event time for %.200s: %s", self->key, error);
        return label;
    }
    char text[CLI_NUMBER_BYTES];
    (void)snprintf(text, sizeof(text), "%llu", (unsigned long long)ns);
    http_add(&options->common, request, "Sluice-Object-Time", text);
    return "";
}

/* Other clients' versions do not count: an old retained message must not undo their puts and deletes. */
static bool equals_last_message(const struct incoming *self)
{
    struct store_call call;
    store_call_init(&call, self->bridge, "GET", "/v1/history/", self->key);
    cli_must_status(bytes_printf(&call.path, "?order=desc&limit=1&label=mqtt-crc"));
    json_t *page = store_call_send(&call) == STORE_DONE ? json_loads(cli_text(&call.answer.body), 0, NULL) : NULL;
    const bool equal = payload_matches_label(self->payload, json_array_get(json_object_get(page, "versions"), 0));
    json_decref(page);
    store_call_deinit(&call);
    return equal;
}

static bool save_long_topic(const struct incoming *self)
{
    char name[sizeof("topics/") + TOPIC_HASH_DIGITS];
    (void)snprintf(name, sizeof(name), "topics/%s", self->key + strlen(self->key) - TOPIC_HASH_DIGITS);
    json_t *saved = NULL;
    const bool done = store_load_state(self->bridge, name, &saved) &&
                      (saved != NULL || store_save_state(self->bridge, name, json_pack("{s:s}", "topic", self->topic)));
    json_decref(saved);
    return done;
}

static bool save_dead_letter(const struct incoming *self, const char *error)
{
    struct bytes data = {0};
    cli_base64_encode(self->payload.data, self->payload.size, &data);
    json_t *record = json_pack("{s:s, s:s, s:s}", "topic", self->topic, "key", self->key, "data", cli_text(&data));
    bytes_free(&data);
    return store_dead_letter(self->bridge, "message", error, record);
}

static bool commit(const struct incoming *self)
{
    const struct bridge_options *options = &self->bridge->options;
    char *declared_type = NULL, crc[PAYLOAD_CRC_BYTES], labels[128];
    json_t *document = payload_parse(self->payload);
    (void)mosquitto_property_read_string(self->properties, MQTT_PROP_CONTENT_TYPE, &declared_type, false);
    struct store_call call;
    store_call_init_put(&call, self->bridge, self->key, self->payload,
                        payload_type(self->payload, document, declared_type));
    const char *time_label = add_event_time(self, document, &call.request);
    free(declared_type);
    json_decref(document);
    payload_crc(self->payload, crc);
    (void)snprintf(labels, sizeof(labels), "mqtt-bridge=%s,mqtt-crc=%s%s", options->name, crc, time_label);
    http_add(&options->common, &call.request, "Sluice-Labels", labels);

    const enum store_result result = store_call_send(&call);
    const bool done = result == STORE_DONE || (result == STORE_REFUSED && save_dead_letter(self, call.error));
    store_call_deinit(&call);
    return done;
}

bool ingest_message(struct bridge *bridge, const struct mosquitto_message *message,
                    const mosquitto_property *properties)
{
    json_t *mark = user_property(properties, BRIDGE_MARK);
    if (mark != NULL) {
        json_decref(mark);
        return true;
    }
    struct bytes key = {0};
    const bool whole = topic_to_key(bridge->options.prefix, message->topic, &key);
    const struct incoming self = {.bridge = bridge,
                                  .topic = message->topic,
                                  .key = cli_text(&key),
                                  .payload = {message->payload, (size_t)message->payloadlen},
                                  .properties = properties};
    /* The flag is set only on what the broker sends because of a subscription, never on a live message. */
    bool done = message->retain && equals_last_message(&self);
    if (!done && !(message->retain && bridge->stopping))
        done = (whole || save_long_topic(&self)) && commit(&self);
    bytes_free(&key);
    return done;
}
