#include "video/rtsp/session.h"

#include "core/base/clock.h"
#include "video/rtsp/choice.h"

#define REDIRECTS_MAX  5
#define CHALLENGES_MAX 2 /* in a row */
#define TIMEOUT_S      60

enum { PORT_RTSP = 554, PORT_RTSPS = 322 };
enum { OK = 200, UNAUTHORIZED = 401, FORBIDDEN = 403, NOT_FOUND = 404, NO_BANDWIDTH = 453, UNAVAILABLE = 503 };

static enum input_result send_request(struct rtsp_session *self, const char *method, const char *headers)
{
    const char *url = cli_text(strcmp(method, "SETUP") == 0 ? &self->media_url : &self->url);
    struct bytes text = {0};
    cli_must_status(bytes_printf(&text, "%s %s RTSP/1.0\r\nCSeq: %u\r\nUser-Agent: %s\r\n%s", method, url,
                                 ++self->sequence,
                                 input_setting(self->connection.input, "user_agent", LIBAVFORMAT_IDENT), headers));
    if (*self->id != '\0')
        cli_must_status(bytes_printf(&text, "Session: %s\r\n", self->id));
    rtsp_auth_append(&self->auth, method, url, &text);
    cli_must_status(bytes_printf(&text, "\r\n"));
    self->requested_ns = clock_monotonic_ns();
    const enum input_result result = rtsp_send(&self->connection, &text);
    bytes_free(&text);
    return result;
}

/* Also responds to the requests with which some servers check that a client is alive. */
static enum input_result receive(struct rtsp_session *self, struct rtsp_message *out)
{
    enum input_result result = rtsp_receive(&self->connection, self->playing, out);
    char sequence[RTSP_VALUE_BYTES];
    if (result == INPUT_OK && out->kind == RTSP_REQUEST && rtsp_value(out->head, "CSeq:", sequence)) {
        struct bytes text = {0};
        cli_must_status(bytes_printf(&text, "RTSP/1.0 200 OK\r\nCSeq: %s\r\n\r\n", sequence));
        result = rtsp_send(&self->connection, &text);
        bytes_free(&text);
    }
    return result;
}

/* Whether to repeat the request with new credentials. Some cameras lock an account after a few wrong passwords, so only
 * a stale nonce or another algorithm gets a second attempt. */
static bool accept_challenge(struct rtsp_session *self, const struct rtsp_message *response)
{
    self->challenges = response->number == UNAUTHORIZED ? self->challenges + 1 : 0;
    self->auth.takes_last |= self->challenges == CHALLENGES_MAX;
    if (self->challenges == 0)
        return false;
    const bool supported = rtsp_auth_choose(&self->auth, response->head);
    if (self->auth.user == NULL)
        return false;
    self->connection.input->choice->reveals_password |=
        !supported || (self->auth.shuns_basic && rtsp_auth_leads_with_basic(response->head));
    if (!supported)
        return false;
    const char *stale = strcasestr(self->auth.challenge, "stale=");
    return self->challenges <=
           (self->auth.digests > 1 || (stale != NULL && strcasestr(stale, "true") != NULL) ? CHALLENGES_MAX : 1);
}

static enum input_result request(struct rtsp_session *self, const char *method, const char *headers,
                                 struct rtsp_message *out)
{
    struct input *input = self->connection.input;
    enum input_result result;
    do {
        *out = (struct rtsp_message){.kind = RTSP_JUNK};
        result = send_request(self, method, headers);
        while (result == INPUT_OK && out->kind != RTSP_RESPONSE)
            result = receive(self, out);
    } while (result == INPUT_OK && accept_challenge(self, out));
    if (result != INPUT_OK || out->number == OK)
        return result;
    char offer[RTSP_VALUE_BYTES];
    if (out->number == UNAUTHORIZED && *self->auth.challenge == '\0' && self->is_elsewhere &&
        rtsp_auth_leads_with_basic(out->head))
        return input_refuse(input, "the camera redirects to another host or out of TLS, where Basic authentication "
                                   "would reveal the password; use that address, or set it to digest");
    if (out->number == UNAUTHORIZED && *self->auth.challenge == '\0' &&
        rtsp_value(out->head, "WWW-Authenticate:", offer))
        return input_refuse(input,
                            "the camera offers no supported authentication; set it to digest with SHA-256 or MD5");
    if (out->number == UNAUTHORIZED || out->number == FORBIDDEN || out->number == NOT_FOUND)
        return input_explain(input, out->number == NOT_FOUND ? AVERROR_HTTP_NOT_FOUND : AVERROR_HTTP_UNAUTHORIZED);
    const bool busy = out->number == NO_BANDWIDTH || out->number == UNAVAILABLE;
    (void)input_refuse(input, "the camera responded to %s with status %d; %s", method, out->number,
                       busy ? "it may be starting, or have too many viewers"
                            : "check the path, and that the camera offers this stream as RTP over TCP or UDP");
    return busy ? INPUT_UNAVAILABLE : INPUT_UNSUPPORTED;
}

static void set_text(struct bytes *out, const char *text)
{
    out->size = 0;
    cli_must_status(bytes_printf(out, "%s", text));
}

static void forget_login(struct rtsp_login *login)
{
    curl_free(login->user);
    curl_free(login->password);
    free(login->host);
}

/* An address without credentials gets those of the address that redirected to it. */
static void use_login(struct rtsp_session *self, char *credentials, const char *host, bool secure)
{
    struct rtsp_login *login = &self->login;
    char *colon = strchr(credentials, ':');
    if (colon != NULL) {
        *colon = '\0';
        forget_login(login);
        *login =
            (struct rtsp_login){cli_must(curl_easy_unescape(NULL, credentials, 0, NULL)),
                                cli_must(curl_easy_unescape(NULL, colon + 1, 0, NULL)), cli_must(strdup(host)), secure};
    }
    self->is_elsewhere = login->host != NULL && (strcasecmp(login->host, host) != 0 || (login->secure && !secure));
    self->auth =
        (struct rtsp_auth){.user = login->user, .password = login->password, .shuns_basic = self->is_elsewhere};
}

static enum input_result connect_to(struct rtsp_session *self, const char *url)
{
    char scheme[8], credentials[RTSP_VALUE_BYTES], host[RTSP_VALUE_BYTES], path[RTSP_VALUE_BYTES];
    int port = -1;
    av_url_split(scheme, sizeof(scheme), credentials, sizeof(credentials), host, sizeof(host), &port, path,
                 sizeof(path), url);
    const bool secure = strcasecmp(scheme, "rtsps") == 0, v6 = strchr(host, ':') != NULL;
    if (!secure && (self->connection.input->verifies || strcasecmp(scheme, "rtsp") != 0))
        return input_refuse(self->connection.input, "the camera redirects to an address with another protocol");
    port = port >= 0 ? port : secure ? PORT_RTSPS : PORT_RTSP;
    cli_must_status(
        bytes_printf(&self->url, "%s://%s%s%s:%d%s", scheme, v6 ? "[" : "", host, v6 ? "]" : "", port, path));
    use_login(self, credentials, host, secure);
    return rtsp_connect(&self->connection, host, port, secure);
}

static enum input_result read_description(struct rtsp_session *self, const struct rtsp_message *response)
{
    struct sdp_video video;
    if (!sdp_find_video(response->body, &video)) {
        (void)input_refuse(self->connection.input, "the source has no video over RTP");
        return INPUT_UNSUPPORTED;
    }
    self->payload_type = video.payload_type;
    self->encrypted = video.encrypted;
    set_text(&self->description, "v=0\r\n");
    cli_must_status(bytes_append(&self->description, video.media.data, video.media.size));
    char value[RTSP_VALUE_BYTES];
    if ((rtsp_value(video.session, "a=control:", value) && strstr(value, "://") != NULL) ||
        (rtsp_value(response->head, "Content-Base:", value) && *value != '\0'))
        set_text(&self->url, value);
    /* Cameras expect a relative URL to be appended, even after a query. */
    const bool has_own = rtsp_value(video.media, "a=control:", value) && strcmp(value, "*") != 0;
    const bool absolute = strstr(value, "://") != NULL;
    set_text(&self->media_url, absolute ? value : cli_text(&self->url));
    if (has_own && !absolute)
        cli_must_status(
            bytes_printf(&self->media_url, "%s%s", self->url.data[self->url.size - 1] == '/' ? "" : "/", value));
    return INPUT_OK;
}

/* Follows redirects. */
static enum input_result describe(struct rtsp_session *self, const char *url)
{
    char location[RTSP_VALUE_BYTES];
    for (int redirects = 0;; redirects++) {
        struct rtsp_message response = {0};
        enum input_result result = connect_to(self, redirects == 0 ? url : location);
        if (result == INPUT_OK)
            result = request(self, "OPTIONS", "", &response);
        if (result == INPUT_OK) {
            const bool listed = memmem(response.head.data, response.head.size, "GET_PARAMETER", 13) != NULL;
            self->keep_alive = listed ? "GET_PARAMETER" : "OPTIONS";
            result = request(self, "DESCRIBE", "Accept: application/sdp\r\n", &response);
        }
        if (result == INPUT_OK)
            return read_description(self, &response);
        if (result != INPUT_UNSUPPORTED || response.number / 100 != 3)
            return result;
        if (redirects == REDIRECTS_MAX || !rtsp_value(response.head, "Location:", location)) {
            self->connection.input->choice->fixed = true; /* FFmpeg's client would follow a loop without a pause */
            return input_refuse(self->connection.input, "the camera redirects more than 5 times, or to no address");
        }
        const struct rtsp_login login = self->login;
        self->login = (struct rtsp_login){0};
        rtsp_session_close(self);
        self->login = login;
    }
}

static enum input_result set_up(struct rtsp_session *self, bool udp)
{
    char value[RTSP_VALUE_BYTES] = "Transport: RTP/AVP/TCP;unicast;interleaved=0-1\r\n";
    int port = 0;
    enum input_result result = udp ? rtsp_bind_udp(&self->connection, &port) : INPUT_OK;
    if (udp)
        (void)snprintf(value, sizeof(value), "Transport: RTP/AVP;unicast;client_port=%d-%d\r\n", port, port + 1);
    struct rtsp_message response;
    if (result == INPUT_OK)
        result = request(self, "SETUP", value, &response);
    if (result != INPUT_OK)
        return result;
    (void)rtsp_value(response.head, "Session:", self->id);
    const int timeout_s = rtsp_parameter(self->id, "timeout=", 0);
    self->keep_alive_ns = (uint64_t)(timeout_s > 0 ? timeout_s : TIMEOUT_S) * NS_PER_S / 2;
    self->id[strcspn(self->id, "; ")] = '\0';
    (void)rtsp_value(response.head, "Transport:", value);
    if (udp == (strcasestr(value, "/TCP") != NULL || strcasestr(value, "interleaved") != NULL)) {
        (void)input_refuse(self->connection.input, "the camera does not offer RTP over %s", udp ? "UDP" : "TCP");
        return INPUT_UNSUPPORTED;
    }
    self->connection.channel = rtsp_parameter(value, "interleaved=", 0);
    if (udp)
        rtsp_connect_udp(&self->connection, value);
    return INPUT_OK;
}

enum input_result rtsp_session_open(struct rtsp_session *self, const char *url)
{
    const struct input *input = self->connection.input;
    enum input_result result = describe(self, url);
    if (result != INPUT_OK)
        return result;
    /* UDP would bypass TLS. */
    const char *transport = self->connection.secure ? "tcp" : input_setting(input, "rtsp_transport", NULL);
    const bool udp = transport != NULL ? strcmp(transport, "udp") == 0 : input->choice->prefers_udp;
    result = set_up(self, udp);
    if (result == INPUT_UNSUPPORTED && transport == NULL) {
        rtsp_session_close(self);
        result = describe(self, url);
        if (result == INPUT_OK)
            result = set_up(self, !udp);
    }
    if (result == INPUT_OK)
        result = request(self, "PLAY", "Range: npt=0.000-\r\n", &(struct rtsp_message){0});
    self->playing = result == INPUT_OK;
    return result;
}

enum input_result rtsp_session_read(struct rtsp_session *self, struct slice *out)
{
    for (;;) {
        struct rtsp_message message;
        enum input_result result = receive(self, &message);
        if (result == INPUT_OK && ((message.kind == RTSP_RESPONSE && accept_challenge(self, &message)) ||
                                   clock_monotonic_ns() - self->requested_ns > self->keep_alive_ns))
            result = send_request(self, self->keep_alive, "");
        *out = message.body;
        self->has_packets |= result == INPUT_OK && message.kind == RTSP_PACKET;
        if (result != INPUT_OK ||
            (message.kind == RTSP_PACKET && (unsigned)(message.number - self->connection.channel) < 2))
            return result;
    }
}

void rtsp_session_close(struct rtsp_session *self)
{
    struct input *input = self->connection.input;
    char error[INPUT_ERROR_BYTES]; /* the first error is the one to report */
    memcpy(error, input->error, sizeof(error));
    if (*self->id != '\0')
        (void)send_request(self, "TEARDOWN", "");
    memcpy(input->error, error, sizeof(error));
    rtsp_disconnect(&self->connection);
    forget_login(&self->login);
    bytes_free(&self->url);
    bytes_free(&self->media_url);
    bytes_free(&self->description);
    *self = (struct rtsp_session){.connection.input = input};
}
