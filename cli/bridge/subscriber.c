/* From the broker to the store: the persistent session and its filters. */
#include "cli/bridge/broker.h"
#include "cli/bridge/ingest.h"
#include "cli/bridge/store.h"

#define STATE_NAME "subscriptions"

struct subscriber {
    struct broker broker;
    json_t *saved_filters;   /* MQTT cannot list those of a session; NULL before the first subscription */
    json_t *resumed_filters; /* those that the session had before this connection */
    unsigned requests_pending;
    bool severed, throttled;
};

static bool is_resumed(const struct subscriber *self, const char *topic)
{
    bool matches = false;
    for (size_t i = 0; i < json_array_size(self->resumed_filters) && !matches; i++)
        (void)mosquitto_topic_matches_sub(json_string_value(json_array_get(self->resumed_filters, i)), topic, &matches);
    return matches;
}

static void on_message(struct mosquitto *client, void *arg, const struct mosquitto_message *message,
                       const mosquitto_property *properties)
{
    struct broker *broker = arg;
    struct subscriber *self = broker->owner;
    (void)client;
    if (!self->severed && !ingest_message(broker->bridge, message, properties, is_resumed(self, message->topic))) {
        self->severed = true;
        broker_sever(broker);
    }
}

static void on_acknowledged(struct mosquitto *client, void *arg, int id)
{
    struct subscriber *self = ((struct broker *)arg)->owner;
    (void)client, (void)id;
    self->requests_pending--;
}

static void on_subscribed(struct mosquitto *client, void *arg, int id, int count, const int *granted)
{
    struct bridge *bridge = ((struct broker *)arg)->bridge;
    struct subscriber *self = ((struct broker *)arg)->owner;
    const struct bridge_list *filters = &bridge->options.filters;
    for (size_t i = 0; i < (size_t)count && i < filters->count; i++) {
        if (broker_is_overload(granted[i]))
            self->throttled = true;
        else if (granted[i] >= MQTT_RC_UNSPECIFIED)
            bridge_fail(bridge, "the broker refused the subscription to %s: %s", filters->items[i],
                        mosquitto_reason_string(granted[i]));
        else if (granted[i] == 0)
            LOG_WARN(BRIDGE_LOG, "the broker grants only QoS 0 for %s, so messages can be lost", filters->items[i]);
    }
    on_acknowledged(client, arg, id);
}

static void set_callbacks(struct mosquitto *client)
{
    mosquitto_message_v5_callback_set(client, on_message);
    mosquitto_subscribe_callback_set(client, on_subscribed);
    mosquitto_unsubscribe_callback_set(client, on_acknowledged);
}

/* It subscribes even if the session is present, because the last connection may have ended before it could. */
static bool subscribe(struct subscriber *self)
{
    struct broker *broker = &self->broker;
    const struct bridge_options *options = &broker->bridge->options;
    const int code = mosquitto_subscribe_multiple(broker->client, NULL, (int)options->filters.count,
                                                  (char *const *)options->filters.items, 1,
                                                  options->mqtt5 ? MQTT_SUB_OPT_SEND_RETAIN_NEW : 0, NULL);
    if (code != MOSQ_ERR_SUCCESS)
        bridge_fail(broker->bridge, "cannot subscribe: %s", mosquitto_strerror(code));
    self->requests_pending = 1;
    self->throttled = false;
    for (size_t i = 0; i < json_array_size(self->saved_filters); i++) {
        const char *filter = json_string_value(json_array_get(self->saved_filters, i));
        if (filter != NULL && !bridge_list_has(&options->filters, filter))
            self->requests_pending += mosquitto_unsubscribe(broker->client, NULL, filter) == MOSQ_ERR_SUCCESS;
    }
    while (self->requests_pending > 0 && !broker->bridge->stopping)
        if (!broker_poll(broker, true))
            return false;
    if (self->throttled) {
        LOG_WARN_ONCE(BRIDGE_LOG, "waiting for the broker's rate limit or quota to allow the subscription");
        broker_disconnect(broker);
    }
    return !self->throttled && !broker->bridge->stopping;
}

static bool save_filters(struct subscriber *self)
{
    struct bridge *bridge = self->broker.bridge;
    json_t *filters = cli_must(json_array());
    for (size_t i = 0; i < bridge->options.filters.count; i++)
        (void)json_array_append_new(filters, cli_must(json_string(bridge->options.filters.items[i])));
    const bool done =
        json_equal(filters, self->saved_filters) || store_save_state(bridge, STATE_NAME, json_incref(filters));
    json_decref(self->saved_filters);
    self->saved_filters = filters;
    return done;
}

void *subscriber_run(void *bridge)
{
    struct subscriber self = {
        .broker = {.bridge = bridge, .persistent = true, .set_callbacks = set_callbacks, .owner = &self}};
    struct broker *broker = &self.broker;
    const struct bridge_options *options = &broker->bridge->options;
    if (!store_await_labels(bridge) || !store_load_state(bridge, STATE_NAME, &self.saved_filters))
        return NULL;
    while (broker_connect(broker)) {
        if (self.saved_filters != NULL && !broker->session_present) {
            broker->bridge->metrics.values[BRIDGE_SESSIONS_LOST]++;
            LOG_WARN(BRIDGE_LOG, "the broker has lost this bridge's session, and any messages that were queued in it");
        }
        json_decref(self.resumed_filters);
        self.resumed_filters = broker->session_present ? json_incref(self.saved_filters) : NULL;
        if (!subscribe(&self) || !save_filters(&self))
            continue;
        broker->bridge->metrics.values[BRIDGE_SUBSCRIBED] = 1;
        LOG_INFO(BRIDGE_LOG, "subscribed broker=%s prefix=%s", options->broker, options->prefix);
        while (!broker->bridge->stopping && broker_poll(broker, true))
            ;
        broker->bridge->metrics.values[BRIDGE_SUBSCRIBED] = 0;
    }
    broker_disconnect(broker);
    json_decref(self.resumed_filters);
    json_decref(self.saved_filters);
    return NULL;
}
