#include "cli/bridge/broker.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/common/credential.h"
#include "protocol/text/bom.h"

#define POLL_MS            100
#define LINGER_NS          NS_PER_S
#define STABLE_NS          (5 * NS_PER_S) /* a connection that lasted this long resets the backoff */
#define SESSION_FOREVER    UINT32_MAX
#define POLLS_AFTER_HANGUP 16 /* enough to read the broker's last packets */

static void note_error(struct broker *self, const char *error)
{
    if (self->error[0] == '\0')
        (void)snprintf(self->error, sizeof(self->error), "%s", error);
}

static void note_code(struct broker *self, int code)
{
    note_error(self, code == MOSQ_ERR_KEEPALIVE ? "no response within --keepalive" : mosquitto_strerror(code));
}

/* The causes of TLS errors appear only here. */
static void on_log(struct mosquitto *client, void *arg, int level, const char *text)
{
    (void)client;
    if (level == MOSQ_LOG_ERR)
        note_error(arg, text);
}

static void on_connect(struct mosquitto *client, void *arg, int reason, int flags)
{
    struct broker *self = arg;
    (void)client;
    self->connack = reason;
    self->session_present = (flags & 1) != 0;
    if (reason == MQTT_RC_UNSUPPORTED_PROTOCOL_VERSION)
        note_error(self, "it does not speak MQTT 5; use --protocol 3.1.1");
    else if (reason != 0)
        note_error(self,
                   reason >= MQTT_RC_UNSPECIFIED ? mosquitto_reason_string(reason) : mosquitto_connack_string(reason));
}

bool broker_is_overload(int reason)
{
    return reason == MQTT_RC_QUOTA_EXCEEDED || reason == MQTT_RC_MESSAGE_RATE_TOO_HIGH ||
           reason == MQTT_RC_SERVER_BUSY || reason == MQTT_RC_CONNECTION_RATE_EXCEEDED;
}

static void on_disconnect(struct mosquitto *client, void *arg, int reason)
{
    (void)client;
    ((struct broker *)arg)->overloaded |= broker_is_overload(reason);
    if (reason >= MQTT_RC_UNSPECIFIED)
        note_error(arg, mosquitto_reason_string(reason));
}

/* OpenSSL would otherwise prompt on the terminal. */
static int no_passphrase(char *buffer, int size, int writing, void *client)
{
    (void)buffer, (void)size, (void)writing;
    note_error(mosquitto_userdata(client), "--key is encrypted; decrypt it with `openssl pkey`");
    return 0;
}

/* A variable that was filled from a file can end with a line break. Spaces can be part of a password. */
static int set_credentials_from_environment(struct broker *self)
{
    const char *given = getenv("SLUICE_MQTT_PASSWORD");
    char *password = given != NULL ? cli_must(strdup(given + bom_size(given, strlen(given)))) : NULL;
    for (size_t size = password != NULL ? strlen(password) : 0; size > 0 && strchr("\r\n", password[size - 1]) != NULL;)
        password[--size] = '\0';
    const int code = mosquitto_username_pw_set(self->client, self->bridge->options.username, password);
    free(password);
    return code;
}

static int set_credentials(struct broker *self)
{
    const struct bridge_options *options = &self->bridge->options;
    if (options->password_path == NULL)
        return set_credentials_from_environment(self);
    /* A pipe would serve only the first connection. */
    struct stat status;
    struct bytes password = {0};
    int code = MOSQ_ERR_INVAL;
    if (stat(options->password_path, &status) == 0 && S_ISREG(status.st_mode) &&
        credential_read_password(options->password_path, &password) == NULL)
        code = mosquitto_username_pw_set(self->client, options->username, cli_text(&password));
    else
        note_error(self, "--password-file must be a readable regular text file, with the password on its first line");
    bytes_free(&password);
    return code;
}

static int create_client(struct broker *self)
{
    const struct bridge_options *options = &self->bridge->options;
    char id[64];
    (void)snprintf(id, sizeof(id), "sluice-%s%s", options->name, self->persistent ? "" : ".out");
    struct mosquitto *client = self->client = cli_must(mosquitto_new(id, !self->persistent, self));
    /* Without this, the library would send a PUBACK before it calls the message callback. */
    (void)mosquitto_threaded_set(client, true);
    (void)mosquitto_int_option(client, MOSQ_OPT_PROTOCOL_VERSION,
                               options->mqtt5 ? MQTT_PROTOCOL_V5 : MQTT_PROTOCOL_V311);
    (void)mosquitto_int_option(client, MOSQ_OPT_RECEIVE_MAXIMUM, options->in_flight);
    (void)mosquitto_int_option(client, MOSQ_OPT_TCP_NODELAY, 1);
    mosquitto_log_callback_set(client, on_log);
    mosquitto_connect_with_flags_callback_set(client, on_connect);
    mosquitto_disconnect_callback_set(client, on_disconnect);
    self->set_callbacks(client);
    const int code = options->username != NULL ? set_credentials(self) : MOSQ_ERR_SUCCESS;
    if (code != MOSQ_ERR_SUCCESS || !options->tls)
        return code;
    return mosquitto_tls_set(client, options->ca_path, options->ca_path == NULL ? X509_get_default_cert_dir() : NULL,
                             options->certificate_path, options->key_path, no_passphrase);
}

static void destroy_client(struct broker *self)
{
    mosquitto_destroy(self->client);
    self->client = NULL;
}

static int await_connack(struct broker *self)
{
    int code = MOSQ_ERR_SUCCESS;
    for (int hangups = 0; code == MOSQ_ERR_SUCCESS && self->connack < 0;) {
        /* The library does not notice a reset during the TLS handshake, and would spin. */
        struct pollfd peer = {.fd = mosquitto_socket(self->client), .events = POLLRDHUP};
        hangups += poll(&peer, 1, 0) > 0;
        if (hangups > POLLS_AFTER_HANGUP || self->bridge->stopping)
            return MOSQ_ERR_CONN_LOST;
        /* It writes first: with TLS, one read can bring the CONNACK and messages, which are not committed yet. */
        code = mosquitto_loop_write(self->client, 1);
        peer.events = POLLIN;
        if (code == MOSQ_ERR_SUCCESS && poll(&peer, 1, POLL_MS) > 0)
            code = mosquitto_loop_read(self->client, 1);
        if (code == MOSQ_ERR_SUCCESS && self->connack < 0)
            code = mosquitto_loop_misc(self->client);
    }
    return code;
}

static int attempt(struct broker *self)
{
    const struct bridge_options *options = &self->bridge->options;
    mosquitto_property *properties = NULL;
    self->error[0] = '\0';
    self->connack = -1;
    self->overloaded = false;
    int code = create_client(self);
    if (code == MOSQ_ERR_SUCCESS && options->mqtt5 && self->persistent)
        code = mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL, SESSION_FOREVER);
    if (code == MOSQ_ERR_SUCCESS)
        code = mosquitto_connect_bind_v5(self->client, options->host, options->port, options->keepalive_s, NULL,
                                         properties);
    if (code == MOSQ_ERR_SUCCESS)
        code = await_connack(self);
    if (code == MOSQ_ERR_CONN_LOST)
        note_error(self, "it closed the connection; check mqtt:// or mqtts://, --certificate and --protocol");
    if (code != MOSQ_ERR_SUCCESS) {
        note_code(self, code);
        destroy_client(self);
    }
    mosquitto_property_free_all(&properties);
    return code;
}

static bool is_misconfigured(const struct broker *self, int code)
{
    switch (self->connack) {
    case -1:
        return code == MOSQ_ERR_TLS || code == MOSQ_ERR_INVAL || code == MOSQ_ERR_MALFORMED_UTF8;
    case CONNACK_ACCEPTED:
    case CONNACK_REFUSED_SERVER_UNAVAILABLE:
    case MQTT_RC_SERVER_UNAVAILABLE:
        return false;
    default:
        return !broker_is_overload(self->connack);
    }
}

bool broker_connect(struct broker *self)
{
    struct bridge *bridge = self->bridge;
    const bool waits = self->client == NULL;
    bridge->metrics.values[BRIDGE_BROKER_WAITING] += waits;
    for (bool retry = self->connected_ns != 0; self->client == NULL; retry = true) {
        if (retry && !bridge_back_off(bridge, &self->pause_ms))
            break;
        const int code = attempt(self);
        if (code == MOSQ_ERR_SUCCESS)
            self->connected_ns = clock_monotonic_ns();
        else if (self->connected_ns == 0 && is_misconfigured(self, code))
            bridge_fail(bridge, "cannot connect to the broker at %s: %s", bridge->options.broker, self->error);
        else if (!bridge->stopping)
            LOG_WARN_ONCE(BRIDGE_LOG, "waiting for the broker at %s: %s", bridge->options.broker, self->error);
    }
    bridge->metrics.values[BRIDGE_BROKER_WAITING] -= waits;
    return !bridge->stopping;
}

/* Drops the connection after an error. */
static bool survives(struct broker *self, int code)
{
    if (code == MOSQ_ERR_SUCCESS)
        return true;
    note_code(self, code);
    destroy_client(self);
    self->bridge->metrics.values[BRIDGE_DISCONNECTS]++;
    const bool stable = clock_monotonic_ns() - self->connected_ns >= STABLE_NS;
    if (stable)
        self->pause_ms = 0;
    if (!self->bridge->stopping)
        LOG_WARN(BRIDGE_LOG, "lost the broker%s: %s",
                 stable || self->overloaded ? "" : " soon after connecting (does another bridge have this name?)",
                 self->error);
    return false;
}

bool broker_poll(struct broker *self, bool wait)
{
    return self->client != NULL && survives(self, mosquitto_loop(self->client, wait ? POLL_MS : 0, 1));
}

bool broker_receive(struct broker *self, int wait_ms)
{
    if (self->client == NULL)
        return false;
    const SSL *tls = mosquitto_ssl_get(self->client);
    struct pollfd peer = {.fd = mosquitto_socket(self->client), .events = POLLIN};
    /* A broker with Nagle's algorithm, which is Mosquitto's default, holds messages back until TCP acknowledges. */
    (void)setsockopt(peer.fd, IPPROTO_TCP, TCP_QUICKACK, &(int){1}, sizeof(int));
    return ((tls != NULL && SSL_pending(tls) > 0) || poll(&peer, 1, wait_ms) > 0) &&
           survives(self, mosquitto_loop_read(self->client, 1));
}

bool broker_send(struct broker *self)
{
    return self->client != NULL && survives(self, mosquitto_loop_write(self->client, 1)) &&
           survives(self, mosquitto_loop_misc(self->client));
}

void broker_sever(struct broker *self)
{
    if (self->client != NULL)
        (void)shutdown(mosquitto_socket(self->client), SHUT_RDWR);
}

/* Closing a socket with unread messages resets it, and the broker could then miss the last acknowledgements. */
static void drain(int fd)
{
    char discarded[16384];
    struct pollfd peer = {.fd = fd, .events = POLLIN};
    for (const uint64_t deadline = clock_monotonic_ns() + LINGER_NS; clock_monotonic_ns() < deadline;)
        if (poll(&peer, 1, POLL_MS) > 0 && read(fd, discarded, sizeof(discarded)) <= 0)
            return;
}

void broker_disconnect(struct broker *self)
{
    if (self->client == NULL)
        return;
    const int fd = dup(mosquitto_socket(self->client));
    (void)mosquitto_disconnect(self->client);
    (void)mosquitto_loop_write(self->client, 1);
    destroy_client(self);
    if (fd >= 0) {
        drain(fd);
        (void)close(fd);
    }
}
