#include "cli/bridge/marker.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/random.h"

/* A payload is this, a nonce of 16 hexadecimal digits, a space, and a time of 20 digits. */
#define HEAD                "sluice-marker "
#define HEAD_BYTES          (sizeof(HEAD) - 1)
#define PAYLOAD_BYTES       (HEAD_BYTES + 16 + 1 + 20)
#define PERIOD_PART         4 /* of the delay */
#define PERIOD_NS_MIN       (25 * NS_PER_MS)
#define PERIOD_NS_MAX       (500 * NS_PER_MS)
#define RESEND_NS           NS_PER_S /* a full queue drops markers too */
#define MISSING_NS          (10 * NS_PER_S)
#define RETRY_NS            (60 * NS_PER_S) /* each attempt can cost a connection, and with it messages with QoS 0 */
#define RETRY_DOUBLINGS_MAX 6U

void marker_init(struct marker *self, struct broker *broker)
{
    const struct bridge_options *options = &broker->bridge->options;
    *self = (struct marker){.broker = broker,
                            .topic = options->marker_topic,
                            .reporter = {.common = &options->common, .name = options->source, .component = BRIDGE_LOG}};
}

void marker_reset(struct marker *self)
{
    self->round = (struct marker_round){.nonce = random_os()};
}

/* MQTT lets a broker refuse a packet by closing the connection, and some refuse all topics with a leading $. */
void marker_note_disconnect(struct marker *self)
{
    const struct bridge_options *options = &self->broker->bridge->options;
    const char *refused = self->topic;
    if (self->is_accepted || (self->round.state != MARKER_SUBSCRIBING && self->round.sent_ns == 0))
        return;
    if (options->other_marker_topic != NULL)
        self->topic = refused == options->marker_topic ? options->other_marker_topic : options->marker_topic;
    const unsigned earlier = self->refusals++;
    if (earlier == 0 && self->topic != refused) {
        LOG_WARN(BRIDGE_LOG, "the broker closed the connection instead of accepting markers on %s; trying %s", refused,
                 self->topic);
        return;
    }
    const uint64_t pause_ns = RETRY_NS << MIN(earlier, RETRY_DOUBLINGS_MAX);
    self->resumes_ns = clock_monotonic_ns() + pause_ns;
    LOG_WARN(BRIDGE_LOG,
             "cannot report progress for %" PRIu64 " s, because the broker closed the connection instead of accepting "
             "markers on %s; allow them, or choose another --marker-topic",
             pause_ns / NS_PER_S, refused);
}

/* Markers of other bridges and of earlier connections are dropped too. */
bool marker_take_message(struct marker *self, const struct mosquitto_message *message)
{
    char text[PAYLOAD_BYTES + 1] = "", *end = NULL;
    if (message->payloadlen != PAYLOAD_BYTES || memcmp(message->payload, HEAD, HEAD_BYTES) != 0)
        return false;
    memcpy(text, message->payload, PAYLOAD_BYTES);
    const uint64_t nonce = strtoull(text + HEAD_BYTES, &end, 16), time_ns = strtoull(end, NULL, 10);
    /* A message with QoS 0 can overtake the queue. */
    if (nonce == self->round.nonce && time_ns == self->round.sent_ns && message->qos > 0) {
        self->round.returned_ns = time_ns;
        self->round.waiting_since_ns = 0;
    }
    return true;
}

bool marker_take_suback(struct marker *self, int id, int granted)
{
    if (self->round.state != MARKER_SUBSCRIBING || id != self->round.subscription)
        return false;
    const bool usable = granted > 0 && granted < MQTT_RC_UNSPECIFIED;
    self->round.state = usable ? MARKER_SUBSCRIBED : MARKER_UNSUBSCRIBED;
    self->round.due_ns = usable ? 0 : clock_monotonic_ns() + MISSING_NS;
    if (!usable)
        LOG_WARN_ONCE(BRIDGE_LOG,
                      "cannot report progress, because the broker %s the subscription to %s; allow it with QoS 1, "
                      "or choose another --marker-topic",
                      granted == 0 ? "grants only QoS 0 for" : "refused", self->topic);
    return true;
}

/* Some brokers have a queue for each subscription, so a filter that covers the topic is better than a second one. */
static void subscribe(struct marker *self)
{
    const struct bridge_options *options = &self->broker->bridge->options;
    bool covered = false;
    for (size_t i = 0; i < options->filters.count && !covered; i++)
        (void)mosquitto_topic_matches_sub(options->filters.items[i], self->topic, &covered);
    if (covered && !self->round.is_downgraded)
        self->round.state = MARKER_SUBSCRIBED;
    else if (mosquitto_subscribe(self->broker->client, &self->round.subscription, self->topic, 1) == MOSQ_ERR_SUCCESS)
        self->round.state = MARKER_SUBSCRIBING;
}

/* After a pause, a broker reads its connections in turn, so a marker can pass readings that wait in a sensor's socket.
 * A marker is therefore at most one delay ahead of the last one, and that step doubles until the markers have caught
 * up with the clock. */
static void choose_time(struct marker_round *round, uint64_t delay_ns)
{
    const uint64_t now_ns = clock_realtime_ns();
    const uint64_t limit_ns = round->sent_ns + (MAX(delay_ns, 2 * PERIOD_NS_MIN) << round->doublings);
    const bool is_behind = delay_ns > 0 && round->sent_ns != 0 && now_ns > limit_ns;
    round->sent_ns = is_behind ? limit_ns : now_ns;
    round->doublings = is_behind ? round->doublings + 1 : 0;
}

static void publish(struct marker *self, uint64_t now_ns)
{
    const struct bridge_options *options = &self->broker->bridge->options;
    struct marker_round *round = &self->round;
    char payload[PAYLOAD_BYTES + 1];
    mosquitto_property *properties = NULL;
    if (round->waiting_since_ns == 0) /* a repeated marker proves no more than the first */
        choose_time(round, options->delay_ns);
    (void)snprintf(payload, sizeof(payload), HEAD "%016" PRIx64 " %020" PRIu64, round->nonce, round->sent_ns);
    if (options->mqtt5) /* bridges of earlier releases ignore it by this */
        (void)mosquitto_property_add_string_pair(&properties, MQTT_PROP_USER_PROPERTY, BRIDGE_MARK, options->name);
    (void)mosquitto_publish_v5(self->broker->client, NULL, self->topic, PAYLOAD_BYTES, payload, 1, false, properties);
    mosquitto_property_free_all(&properties);
    round->due_ns = now_ns + MAX(PERIOD_NS_MIN, MIN(options->delay_ns / PERIOD_PART, PERIOD_NS_MAX));
    if (round->waiting_since_ns == 0)
        round->waiting_since_ns = now_ns;
    else if (now_ns - round->waiting_since_ns >= MISSING_NS)
        LOG_WARN_ONCE(BRIDGE_LOG,
                      "progress is held back, because no marker comes back on %s; unless the bridge is catching up, "
                      "let it publish and subscribe there with QoS 1, or choose another --marker-topic",
                      self->topic);
}

static uint64_t next_due(const struct marker_round *round)
{
    return round->due_ns + (round->waiting_since_ns != 0 ? RESEND_NS : 0);
}

int marker_step(struct marker *self)
{
    struct marker_round *round = &self->round;
    const uint64_t delay_ns = self->broker->bridge->options.delay_ns;
    if (!reporter_is_wanted(&self->reporter))
        return INT_MAX;
    if (round->returned_ns > delay_ns)
        reporter_advance(&self->reporter, round->returned_ns - delay_ns);
    round->returned_ns = 0;
    const uint64_t now_ns = clock_monotonic_ns();
    if (round->state == MARKER_UNSUBSCRIBED && now_ns >= MAX(round->due_ns, self->resumes_ns))
        subscribe(self);
    if (round->state != MARKER_SUBSCRIBED)
        return INT_MAX;
    if (now_ns >= next_due(round))
        publish(self, now_ns);
    return (int)((next_due(round) - now_ns + NS_PER_MS - 1) / NS_PER_MS);
}
