/* From the broker to the store: the persistent session, its filters, and groups of messages. */
#include <stdlib.h>
#include <sys/param.h>

#include "cli/bridge/broker.h"
#include "cli/bridge/ingest.h"
#include "cli/bridge/marker.h"
#include "cli/bridge/store.h"

#define STATE_NAME      "subscriptions"
#define IDLE_MS         100
#define GATHER_MS_MAX   100
#define LINGER_PART     8 /* of the last commit's time */
#define LINGER_MS_MAX   20
#define COMMIT_NS_MAX   (5 * NS_PER_S)
#define GROUP_BYTES     (4U << 20)
#define FIRST_GROUP_MAX 20

struct subscriber {
    struct broker broker;
    json_t *saved_filters;   /* MQTT cannot list those of a session; NULL before the first subscription */
    json_t *resumed_filters; /* those that the session had before this connection */
    unsigned requests_pending;
    struct marker marker;
    struct ingest *group;
    unsigned received, unacknowledged; /* messages of the group; those with QoS 1 */
    unsigned group_max;
    int linger_ms;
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
    self->unacknowledged += message->qos > 0;
    if (marker_take_message(&self->marker, message))
        return;
    self->received++;
    self->severed = self->severed || !ingest_add(self->group, message, properties, is_resumed(self, message->topic));
}

static bool group_has_room(const struct subscriber *self)
{
    const struct bridge *bridge = self->broker.bridge;
    return !bridge->stopping && self->unacknowledged < (unsigned)bridge->options.in_flight &&
           self->received < self->group_max && self->group->bytes < GROUP_BYTES;
}

/* A slow commit is worth a short wait for more messages. But the broker hears nothing during a commit, so the groups
 * shrink if they take too long, as they can when their messages are stored one at a time. */
static void adapt(struct subscriber *self, uint64_t commit_ns)
{
    const uint64_t keepalive_ns = (uint64_t)self->broker.bridge->options.keepalive_s * NS_PER_S;
    self->linger_ms = self->received > 1 ? (int)MIN(commit_ns / LINGER_PART / NS_PER_MS, LINGER_MS_MAX) : 0;
    if (commit_ns > MIN(keepalive_ns / 2, COMMIT_NS_MAX))
        self->group_max = (self->received + 1) / 2;
    else if (self->received >= self->group_max)
        self->group_max = MIN(2 * self->group_max, BRIDGE_IN_FLIGHT_MAX);
}

/* Receives a group of messages, commits it, and only then lets the library send. False: the connection has ended. */
static bool exchange(struct subscriber *self, int idle_ms)
{
    struct broker *broker = &self->broker;
    bool more = broker_receive(broker, mosquitto_want_write(broker->client) ? 1 : MIN(idle_ms, IDLE_MS));
    const uint64_t first_ns = clock_monotonic_ns();
    while (more && group_has_room(self)) {
        const int elapsed_ms = (int)((clock_monotonic_ns() - first_ns) / NS_PER_MS);
        more = elapsed_ms < GATHER_MS_MAX && broker_receive(broker, MAX(self->linger_ms - elapsed_ms, 0));
    }
    /* Also without a connection: the broker does not deliver QoS 0 again. */
    const uint64_t began_ns = clock_monotonic_ns();
    self->severed = self->severed || !ingest_commit(self->group);
    if (self->severed)
        broker_sever(broker);
    if (self->received > 0)
        adapt(self, clock_monotonic_ns() - began_ns);
    self->received = self->unacknowledged = 0;
    return broker_send(broker);
}

/* Between two exchanges, every message that has been received is committed. */
static void receive_messages(struct subscriber *self)
{
    while (!self->broker.bridge->stopping) {
        const int idle_ms = marker_step(&self->marker);
        if (broker_send(&self->broker) && exchange(self, idle_ms))
            continue;
        if (!self->severed && !self->broker.overloaded)
            marker_note_disconnect(&self->marker);
        return;
    }
}

/* The subscriber publishes only markers. */
static void on_published(struct mosquitto *client, void *arg, int id)
{
    struct subscriber *self = ((struct broker *)arg)->owner;
    (void)client, (void)id;
    self->marker.is_accepted = true;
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
    if (count > 0 && marker_take_suback(&self->marker, id, granted[0]))
        return;
    for (size_t i = 0; i < (size_t)count && i < filters->count; i++) {
        self->marker.round.is_downgraded |= granted[i] == 0;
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
    mosquitto_publish_callback_set(client, on_published);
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
        if (!exchange(self, IDLE_MS))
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
    self.group = cli_must(calloc(1, sizeof(*self.group)));
    self.group->bridge = bridge;
    self.group_max = FIRST_GROUP_MAX;
    marker_init(&self.marker, broker);
    /* Messages can come with the CONNACK, so they need the new number before that. */
    for (; broker_connect(broker); self.group->repeats.connection++) {
        marker_reset(&self.marker);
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
        receive_messages(&self);
        broker->bridge->metrics.values[BRIDGE_SUBSCRIBED] = 0;
    }
    if (self.received > 0) /* they came with the CONNACK */
        broker_sever(broker);
    broker_disconnect(broker);
    late_log_flush(&self.group->late, BRIDGE_LOG, true);
    ingest_discard(self.group);
    free(self.group);
    json_decref(self.resumed_filters);
    json_decref(self.saved_filters);
    return NULL;
}
