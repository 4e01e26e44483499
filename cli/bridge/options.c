/* The command line of `sluice bridge mqtt`. */
#include "cli/bridge/options.h"

#include <curl/curl.h>
#include <errno.h>
#include <mosquitto.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/bridge/event_time.h"
#include "cli/bridge/topic.h"
#include "core/base/clock.h"
#include "core/base/text.h"

#define NAME_BYTES_MAX  48
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"
#define PORT_PLAIN      1883
#define PORT_TLS        8883
#define WINDOW_MAX      UINT16_MAX     /* MQTT's; a broker's queue starts to fill only when the window is full */
#define DELAY_NS        (2 * NS_PER_S) /* many devices round their times down to seconds */
#define DELAY_NS_MAX    (UINT64_C(366) * 86400 * NS_PER_S)
#define DELAY_NOT_GIVEN UINT64_MAX
#define KEEPALIVE_S     60
#define KEEPALIVE_S_MIN 5 /* libmosquitto's */

enum {
    OPTION_BROKER = 256,
    OPTION_PREFIX,
    OPTION_STATE,
    OPTION_METRICS,
    OPTION_SUBSCRIBE,
    OPTION_IN_FLIGHT,
    OPTION_TIME_FIELD,
    OPTION_TIME_PROPERTY,
    OPTION_TIME_ZONE,
    OPTION_DELAY,
    OPTION_MARKER_TOPIC,
    OPTION_PUBLISH,
    OPTION_RETAIN,
    OPTION_PROTOCOL,
    OPTION_KEEPALIVE,
    OPTION_USERNAME,
    OPTION_PASSWORD,
    OPTION_PASSWORD_FILE,
    OPTION_CA,
    OPTION_CERTIFICATE,
    OPTION_KEY,
};

const struct argp_option bridge_option_table[] = {
    {"broker", OPTION_BROKER, "URL", 0, "mqtt://HOST[:PORT], or mqtts://HOST[:PORT] for TLS (required)", 1},
    {"prefix", OPTION_PREFIX, "PREFIX", 0, "A key is this prefix followed by the topic (required)", 1},
    {"state", OPTION_STATE, "PREFIX", 0, "Keep the cursor and dead letters here (default: bridges/NAME/)", 1},
    {"metrics", OPTION_METRICS, "HOST:PORT", 0, "Serve /metrics for Prometheus at this address", 1},
    {NULL, 0, NULL, 0, "From the broker to the store:", 2},
    {"subscribe", OPTION_SUBSCRIBE, "FILTER", 0, "Store the messages of these topics; can be repeated", 2},
    {"in-flight", OPTION_IN_FLIGHT, "N", 0,
     "Let the broker send up to N unacknowledged messages (default: 65535; with MQTT 3.1.1, the broker's limit)", 2},
    {"time-field", OPTION_TIME_FIELD, "PATH", 0,
     "JSON field with the event time, such as rxInfo.0.time; can be repeated", 2},
    {"time-property", OPTION_TIME_PROPERTY, "NAME", 0, "MQTT 5 user property with the event time", 2},
    {"time-zone", OPTION_TIME_ZONE, "ZONE", 0, "Zone of times that have none: Europe/Berlin, UTC, +01:00", 2},
    {"delay", OPTION_DELAY, "DURATION", 0,
     "The longest time from a sensor's timestamp to the broker (default: 2s). It counts once a pool lists "
     "bridges/NAME among its sources",
     2},
    {"marker-topic", OPTION_MARKER_TOPIC, "TOPIC", 0,
     "The bridge then sends markers to itself on this topic (default: $sluice/progress/NAME, or without the $ if the "
     "broker disconnects for it)",
     2},
    {NULL, 0, NULL, 0, "From the store to the broker:", 3},
    {"publish", OPTION_PUBLISH, "PREFIX", 0, "Publish the changes of the keys with this prefix, within --prefix", 3},
    {"retain", OPTION_RETAIN, NULL, 0, "Publish them as retained messages", 3},
    {NULL, 0, NULL, 0, "Connection to the broker:", 4},
    {"protocol", OPTION_PROTOCOL, "VERSION", 0, "MQTT 5 (default) or 3.1.1", 4},
    {"keepalive", OPTION_KEEPALIVE, "SECONDS", 0, "Interval of heartbeats (default: 60)", 4},
    {"username", OPTION_USERNAME, "NAME", 0, "User name", 4},
    /* Otherwise argp takes it for an abbreviation, and the error would show the password as a file name. */
    {"password", OPTION_PASSWORD, "TEXT", OPTION_HIDDEN, NULL, 4},
    {"password-file", OPTION_PASSWORD_FILE, "FILE", 0, "File with the password (default: SLUICE_MQTT_PASSWORD)", 4},
    {"broker-ca", OPTION_CA, "FILE", 0, "CA certificates to trust (default: the system's)", 4},
    {"certificate", OPTION_CERTIFICATE, "FILE", 0, "Client certificate, in PEM", 4},
    {"key", OPTION_KEY, "FILE", 0, "Its private key, in PEM", 4},
    {0},
};

bool bridge_option_repeats(const char *name)
{
    return strcmp(name, "subscribe") == 0 || strcmp(name, "time-field") == 0;
}

static bool starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

bool bridge_list_has(const struct bridge_list *list, const char *item)
{
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->items[i], item) == 0)
            return true;
    return false;
}

static void add(const struct argp_state *state, const char *option, const char *item, struct bridge_list *list)
{
    if (*item == '\0' || !topic_text_valid(item, strlen(item)))
        argp_error(state, "%s must be UTF-8 without control characters, and not empty", option);
    else if (list->count == BRIDGE_LIST_MAX)
        argp_error(state, "%s can be given at most %d times", option, BRIDGE_LIST_MAX);
    else if (!bridge_list_has(list, item))
        list->items[list->count++] = item;
}

static void set_prefix(const struct argp_state *state, const char *option, const char *text, const char **out)
{
    if (*out != NULL)
        argp_error(state, "%s can be given only once; run another bridge for another prefix", option);
    text += *text == '/';
    size_t size = strlen(text);
    size -= size > 0 && text[size - 1] == '/';
    const char *error = text_key_error(text, size);
    if (error == NULL && strpbrk(text, "#+*") != NULL)
        error = "it cannot have wildcards";
    if (error != NULL)
        argp_error(state, "%s needs a key prefix such as farm/: %s", option, error);
    if (size >= TOPIC_PREFIX_BYTES_MAX)
        argp_error(state, "%s is longer than %d bytes", option, TOPIC_PREFIX_BYTES_MAX);
    struct bytes prefix = {0};
    cli_must_status(bytes_printf(&prefix, "%.*s/", (int)size, text));
    *out = cli_text(&prefix);
    if (starts_with(*out, "_sluice/"))
        argp_error(state, "%s: keys under _sluice/ are reserved for the store", option);
}

static void set_broker(const struct argp_state *state, const char *text, struct bridge_options *self)
{
    if (strchr(text, '@') != NULL)
        argp_error(state, "--broker cannot contain credentials; use --username and --password-file");
    CURLU *url = cli_must(curl_url());
    char *host = NULL, *port = NULL, *path = NULL;
    self->broker = text;
    self->tls = starts_with(text, "mqtts://") || starts_with(text, "ssl://");
    if ((self->tls || starts_with(text, "mqtt://") || starts_with(text, "tcp://")) && strpbrk(text, "?#") == NULL &&
        curl_url_set(url, CURLUPART_URL, text, CURLU_NON_SUPPORT_SCHEME) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_PATH, &path, 0) == CURLUE_OK && strcmp(path, "/") == 0) {
        const char *bare = host + (*host == '[');
        self->host = cli_must(strndup(bare, strcspn(bare, "]")));
    } else {
        argp_error(state, "--broker must be mqtt://HOST[:PORT] or mqtts://HOST[:PORT], not \"%s\"", text);
    }
    self->port = self->tls ? PORT_TLS : PORT_PLAIN;
    if (curl_url_get(url, CURLUPART_PORT, &port, 0) == CURLUE_OK)
        self->port = (int)cli_number(state, "the port of --broker", port, 1, UINT16_MAX);
    curl_free(host);
    curl_free(port);
    curl_free(path);
    curl_url_cleanup(url);
}

static void set_name(const struct argp_state *state, const char *text, struct bridge_options *self)
{
    const size_t size = strspn(text, NAME_CHARACTERS);
    if (self->name != NULL)
        argp_error(state, "unexpected argument \"%s\"; give each filter its own --subscribe", text);
    if (size == 0 || size > NAME_BYTES_MAX || text[size] != '\0')
        argp_error(state, "NAME must be 1 to %d of the characters a-z A-Z 0-9 _ -", NAME_BYTES_MAX);
    self->name = text;
}

static const char *readable(const struct argp_state *state, const char *path)
{
    if (access(path, R_OK) != 0)
        argp_error(state, "cannot read %s: %s", path, strerror(errno));
    return path;
}

static void check_publish(const struct argp_state *state, const struct bridge_options *self)
{
    if (!starts_with(self->publish, self->prefix))
        argp_error(state, "--publish must be within --prefix, as in %s%s", self->prefix, self->publish);
    struct bytes start = {0};
    topic_from_key(self->publish + strlen(self->prefix), &start);
    for (size_t i = 0; i < self->filters.count && !self->mqtt5; i++)
        if (topic_filter_reaches(self->filters.items[i], cli_text(&start)))
            argp_error(state,
                       "--subscribe '%s' would receive what --publish sends; separate their topics, or use MQTT 5",
                       self->filters.items[i]);
    bytes_free(&start);
}

static void finish_progress(const struct argp_state *state, struct bridge_options *self)
{
    if (self->filters.count == 0 && (self->delay_ns != DELAY_NOT_GIVEN || self->marker_topic != NULL))
        argp_error(state, "--delay and --marker-topic need --subscribe");
    if (self->delay_ns == DELAY_NOT_GIVEN) /* a commit timestamp is never late */
        self->delay_ns = self->time_fields.count > 0 || self->time_property != NULL ? DELAY_NS : 0;
    self->source = cli_must(strndup(self->state, strlen(self->state) - 1));
    if (self->marker_topic == NULL) {
        struct bytes topic = {0};
        cli_must_status(bytes_printf(&topic, "$sluice/progress/%s", self->name));
        self->marker_topic = cli_text(&topic);
        self->other_marker_topic = self->marker_topic + 1;
    }
}

static void finish(const struct argp_state *state, struct bridge_options *self)
{
    if (self->name == NULL || self->broker == NULL || self->prefix == NULL) {
        argp_error(state, "%s is required",
                   self->name == NULL     ? "a NAME for the bridge"
                   : self->broker == NULL ? "--broker"
                                          : "--prefix");
        return;
    }
    if (self->state == NULL) {
        struct bytes prefix = {0};
        cli_must_status(bytes_printf(&prefix, "bridges/%s/", self->name));
        self->state = cli_text(&prefix);
    }
    if (starts_with(self->state, self->prefix) || starts_with(self->prefix, self->state))
        argp_error(state, "--prefix %s overlaps --state %s, which a message could then overwrite", self->prefix,
                   self->state);
    if (self->publish != NULL)
        check_publish(state, self);
    else if (self->filters.count == 0)
        argp_error(state, "give --subscribe, --publish or both");
    else if (self->retain)
        argp_error(state, "--retain needs --publish");
    if (self->time_property != NULL && !self->mqtt5)
        argp_error(state, "--time-property needs MQTT 5");
    if ((self->certificate_path == NULL) != (self->key_path == NULL))
        argp_error(state, "--certificate and --key need each other");
    if (!self->tls && (self->ca_path != NULL || self->certificate_path != NULL))
        argp_error(state, "--broker-ca and --certificate need a broker with mqtts://");
    if (self->password_path != NULL && self->username == NULL)
        argp_error(state, "--password-file needs --username");
    finish_progress(state, self);
}

static error_t parse_connection(int key, const char *arg, const struct argp_state *state)
{
    struct bridge_options *self = state->input;
    switch (key) {
    case OPTION_BROKER:
        set_broker(state, arg, self);
        return 0;
    case OPTION_PROTOCOL:
        self->mqtt5 = strcmp(arg, "5") == 0 || strcmp(arg, "5.0") == 0;
        if (!self->mqtt5 && strcmp(arg, "3.1.1") != 0)
            argp_error(state, "--protocol must be 5 or 3.1.1, not \"%s\"", arg);
        return 0;
    case OPTION_KEEPALIVE:
        self->keepalive_s = (int)cli_duration(state, "--keepalive", arg, NS_PER_S, KEEPALIVE_S_MIN, UINT16_MAX);
        return 0;
    case OPTION_USERNAME:
        if (!topic_text_valid(arg, strlen(arg)))
            argp_error(state, "--username must be UTF-8 without control characters");
        self->username = arg;
        return 0;
    case OPTION_PASSWORD:
        argp_error(state, "other users can see a command line; use --password-file or SLUICE_MQTT_PASSWORD");
        return 0;
    case OPTION_PASSWORD_FILE:
        self->password_path = readable(state, arg);
        return 0;
    case OPTION_CA:
        self->ca_path = readable(state, arg);
        return 0;
    case OPTION_CERTIFICATE:
        self->certificate_path = readable(state, arg);
        return 0;
    case OPTION_KEY:
        self->key_path = readable(state, arg);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct bridge_options *self = state->input;
    switch (key) {
    case OPTION_PREFIX:
        set_prefix(state, "--prefix", arg, &self->prefix);
        return 0;
    case OPTION_STATE:
        set_prefix(state, "--state", arg, &self->state);
        return 0;
    case OPTION_PUBLISH:
        set_prefix(state, "--publish", arg, &self->publish);
        return 0;
    case OPTION_METRICS:
        self->metrics_address = arg;
        return 0;
    case OPTION_RETAIN:
        self->retain = true;
        return 0;
    case OPTION_SUBSCRIBE:
        add(state, "--subscribe", arg, &self->filters);
        if (mosquitto_sub_topic_check(arg) != MOSQ_ERR_SUCCESS)
            argp_error(state, "--subscribe '%s': + and # must be whole levels, and # the last one", arg);
        return 0;
    case OPTION_IN_FLIGHT:
        self->in_flight = (int)cli_number(state, "--in-flight", arg, 1, WINDOW_MAX);
        return 0;
    case OPTION_TIME_FIELD:
        if (*arg == '.' || starts_with(arg, "$.") || strchr(arg, '[') != NULL)
            argp_error(state, "--time-field takes names and indexes between dots, such as rxInfo.0.time, not \"%s\"",
                       arg);
        add(state, "--time-field", arg, &self->time_fields);
        return 0;
    case OPTION_TIME_PROPERTY:
        self->time_property = arg;
        return 0;
    case OPTION_TIME_ZONE:
        if (!event_time_set_zone(arg))
            argp_error(state,
                       "--time-zone \"%s\" is neither an offset such as +01:00 nor a zone in /usr/share/zoneinfo "
                       "(package tzdata)",
                       arg);
        return 0;
    case OPTION_DELAY:
        if (!duration_parse(arg, DURATION_NEEDS_UNIT, &self->delay_ns) || self->delay_ns > DELAY_NS_MAX)
            argp_error(state, "--delay: expected a duration of up to 366d with its unit, such as 100ms; got: %s", arg);
        return 0;
    case OPTION_MARKER_TOPIC:
        if (*arg == '\0' || !topic_text_valid(arg, strlen(arg)) || mosquitto_pub_topic_check(arg) != MOSQ_ERR_SUCCESS)
            argp_error(state, "--marker-topic: expected a topic in UTF-8 without + and #");
        self->marker_topic = arg;
        return 0;
    case ARGP_KEY_ARG:
        set_name(state, arg, self);
        return 0;
    case ARGP_KEY_END:
        finish(state, self);
        return 0;
    default:
        return parse_connection(key, arg, state);
    }
}

void bridge_options_parse(int argc, char **argv, struct bridge_options *out)
{
    static const struct argp argp = {
        .options = bridge_option_table,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc =
            "Stores the messages of an MQTT broker, and publishes changes back, until interrupted. Delivery is at "
            "least once: a message is acknowledged only after it is committed.\v"
            "NAME identifies the bridge's session in the broker and its state in the store. --timeout applies to each "
            "attempt; the bridge retries for as long as an outage lasts. --json writes the log as JSON.\n"
            "Examples:\n"
            "  sluice bridge mqtt barn --broker mqtt://broker --prefix farm/ \\\n"
            "      --subscribe 'zigbee2mqtt/#' --time-field last_seen\n"
            "  sluice bridge mqtt pumps --broker mqtts://broker --prefix farm/ \\\n"
            "      --subscribe 'tele/#' --publish farm/cmnd/\n\n"
            "Exit status: 0 stopped by a signal; 1 the broker or the store refused the bridge; 2 invalid usage.\n"
            "Environment: SLUICE_MQTT_PASSWORD for the broker; SLUICE_URL, SLUICE_TOKEN and SLUICE_CA for the store."};
    *out = (struct bridge_options){
        .mqtt5 = true, .in_flight = WINDOW_MAX, .keepalive_s = KEEPALIVE_S, .delay_ns = DELAY_NOT_GIVEN};
    cli_parse(&argp, argc, argv, out);
}
