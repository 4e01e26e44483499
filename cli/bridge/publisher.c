/* From the store to the broker: one change as a message. */
#include <string.h>

#include "cli/bridge/broker.h"
#include "cli/bridge/changes.h"
#include "cli/bridge/payload.h"
#include "cli/bridge/store.h"
#include "cli/bridge/topic.h"
#include "protocol/event_time/backdated.h"

#define VALUE_MIB_MAX   64
#define CONNECTIONS_MAX 5              /* closing the connection can be a broker's only way to refuse a message */
#define CLOSING_NS      (5 * NS_PER_S) /* it can also be its only way to limit the rate */

struct publisher {
    struct broker broker;
    int puback; /* the reason code for the one message in flight, or -1 before it arrives */
};

struct outgoing {
    const char *key;
    struct bytes topic, value;
    mosquitto_property *properties;
    char error[BRIDGE_ERROR_BYTES]; /* why it can never be published */
};

static void on_puback(struct mosquitto *client, void *arg, int id, int reason, const mosquitto_property *properties)
{
    struct publisher *self = ((struct broker *)arg)->owner;
    (void)client, (void)id, (void)properties;
    self->puback = reason;
}

static void set_callbacks(struct mosquitto *client)
{
    mosquitto_publish_v5_callback_set(client, on_puback);
}

/* Returns false with an error, or without one if the bridge is stopping. */
static bool load_value(struct bridge *bridge, const json_t *version, struct outgoing *out)
{
    const char *data = json_string_value(json_object_get(version, "data"));
    const char *url = json_string_value(json_object_get(version, "url"));
    if (data != NULL && !cli_base64_decode(data, &out->value)) {
        bridge_fail(bridge, "the gateway sent a value of %s that is not base64", out->key);
        return false;
    }
    if (json_is_true(json_object_get(version, "lost"))) {
        (void)snprintf(out->error, sizeof(out->error), "the value is corrupt on all replicas");
        return false;
    }
    if (url == NULL)
        return true;
    if (json_integer_value(json_object_get(version, "size")) > VALUE_MIB_MAX << 20) {
        (void)snprintf(out->error, sizeof(out->error), "the value exceeds the bridge's limit of %d MiB", VALUE_MIB_MAX);
        return false;
    }
    struct store_call call;
    store_call_init(&call, bridge, "GET", url, "");
    const enum store_result result = store_call_send(&call);
    if (result == STORE_DONE)
        cli_must_status(bytes_append(&out->value, call.answer.body.data, call.answer.body.size));
    else if (result == STORE_REFUSED)
        memcpy(out->error, call.error, sizeof(out->error));
    store_call_deinit(&call);
    return result == STORE_DONE;
}

static void add_user_property(const char *name, const char *value, mosquitto_property **list)
{
    if (mosquitto_property_add_string_pair(list, MQTT_PROP_USER_PROPERTY, name, value) == MOSQ_ERR_NOMEM)
        cli_must(NULL);
}

static void add_properties(const char *bridge_name, const char *event, const json_t *version, mosquitto_property **list)
{
    static const struct {
        const char *property, *member;
    } copied[] = {{"sluice-version", "version"},
                  {"sluice-event-time", "object_time_ns"},
                  {"sluice-encoding", "content_encoding"}};
    char scratch[CLI_NUMBER_BYTES];
    add_user_property(BRIDGE_MARK, bridge_name, list);
    add_user_property("sluice-event", event, list);
    for (size_t i = 0; i < sizeof(copied) / sizeof(copied[0]); i++)
        if (json_object_get(version, copied[i].member) != NULL)
            add_user_property(copied[i].property, cli_member(version, copied[i].member, scratch), list);
    const char *type = json_string_value(json_object_get(version, "content_type"));
    if (type != NULL && *type != '\0' && topic_text_valid(type, strlen(type)))
        (void)mosquitto_property_add_string(list, MQTT_PROP_CONTENT_TYPE, type);
}

/* Returns true once the broker has accepted the message; otherwise as load_value. */
static bool publish(struct publisher *self, struct outgoing *message)
{
    struct broker *broker = &self->broker;
    const char *refusal = NULL;
    unsigned closes = 0, pause_ms = 0;
    uint64_t first_close_ns = 0;
    while (refusal == NULL) {
        if (!broker_connect(broker))
            return false;
        self->puback = -1;
        const int code =
            mosquitto_publish_v5(broker->client, NULL, cli_text(&message->topic), (int)message->value.size,
                                 message->value.data, 1, broker->bridge->options.retain, message->properties);
        while (code == MOSQ_ERR_SUCCESS && self->puback < 0 && broker_poll(broker, true))
            ;
        if (code == MOSQ_ERR_SUCCESS && (self->puback < 0 ? broker->overloaded : broker_is_overload(self->puback))) {
            broker->bridge->metrics.values[BRIDGE_THROTTLED]++;
            LOG_WARN_ONCE(BRIDGE_LOG, "waiting for the broker's rate limit or quota");
            if (!bridge_back_off(broker->bridge, &pause_ms))
                return false;
            continue;
        }
        if (code != MOSQ_ERR_SUCCESS)
            refusal = mosquitto_strerror(code);
        else if (self->puback >= MQTT_RC_UNSPECIFIED)
            refusal = mosquitto_reason_string(self->puback);
        else if (self->puback >= 0)
            return true;
        else if (++closes == 1)
            first_close_ns = clock_monotonic_ns();
        else if (closes >= CONNECTIONS_MAX && clock_monotonic_ns() - first_close_ns >= CLOSING_NS)
            refusal = "it closed the connection at every attempt";
    }
    (void)snprintf(message->error, sizeof(message->error), "the broker does not accept the message: %s", refusal);
    return false;
}

static enum change_result on_change(void *arg, const char *event, const json_t *version)
{
    struct publisher *self = arg;
    struct bridge *bridge = self->broker.bridge;
    const struct bridge_options *options = &bridge->options;
    struct outgoing message = {.key = json_string_value(json_object_get(version, "key"))};
    if (message.key == NULL || strncmp(message.key, options->publish, strlen(options->publish)) != 0) {
        bridge_fail(bridge, "the gateway sent an event without a key under %s", options->publish);
        return CHANGE_INTERRUPTED;
    }
    if (json_object_get(json_object_get(version, "labels"), BACKDATED_LABEL) != NULL)
        return CHANGE_IGNORED; /* a subscriber would take it for the present */
    topic_from_key(message.key + strlen(options->prefix), &message.topic);
    if (options->mqtt5)
        add_properties(options->name, event, version, &message.properties);
    enum change_result result = CHANGE_INTERRUPTED;
    if (load_value(bridge, version, &message)) {
        if (payload_matches_label((struct slice){message.value.data, message.value.size}, version))
            result = CHANGE_IGNORED;
        else if (publish(self, &message))
            result = CHANGE_DELIVERED;
    }
    bridge->metrics.values[BRIDGE_PUBLISHED] += result == CHANGE_DELIVERED;
    if (message.error[0] != '\0') {
        json_t *record = json_pack("{s:s, s:s, s:O*}", "topic", cli_text(&message.topic), "key", message.key, "version",
                                   json_object_get(version, "version"));
        if (store_dead_letter(bridge, "change", message.error, record))
            result = CHANGE_DELIVERED;
    }
    mosquitto_property_free_all(&message.properties);
    bytes_free(&message.topic);
    bytes_free(&message.value);
    return result;
}

/* Keeps an idle connection alive. The next change replaces one that is lost. */
static void on_progress(void *arg)
{
    struct publisher *self = arg;
    (void)broker_poll(&self->broker, false);
}

void *publisher_run(void *bridge)
{
    struct publisher self = {.broker = {.bridge = bridge, .set_callbacks = set_callbacks, .owner = &self}};
    const struct change_handler handler = {.on_change = on_change, .on_progress = on_progress, .arg = &self};
    if (broker_connect(&self.broker))
        changes_follow(bridge, &handler);
    broker_disconnect(&self.broker);
    return NULL;
}
