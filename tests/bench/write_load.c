/* The same load of puts for Sluice, Redis and NATS JetStream: the same keys, values, pacing and clock.
 *
 * write_load [OPTION...] sluice|redis|redis-wait|redis-streams|nats ADDRESS...
 *
 *   --prefix TEXT     of the keys; --keys N of them (1,000), in turn; --scatter: in no order
 *   --bytes N         of a value (1,024). Values are random, and differ from one put to the next.
 *   --depth N         puts in flight (256), over --connections N (1) to Redis or NATS
 *   --rate N          open loop: so many puts a second, timed from when each was due. Otherwise the loop is closed.
 *   --stamp           the first 8 bytes of a value are the time at which its put was due (CLOCK_MONOTONIC, ns)
 *   --readings        values are 5 bytes of text such as 21.53, with the wall clock as their event time
 *   --warm S          seconds that are not counted; then it runs for --seconds S, or for --count N puts
 *   --every S, --every-count N    also print a line for each such part of the run
 *
 * ADDRESS is a node's for Sluice, and a port of 127.0.0.1 otherwise. redis-wait ends each batch with WAIT 1, so that a
 * put counts once two of three copies have it. redis-streams appends to one stream per key, and keeps about 512 entries
 * of each. Prints a JSON object per line, the last for the whole run. Only acknowledged puts count towards the rate and
 * the percentiles.
 *
 * This file also builds in the released commit's tree: see scripts/released. */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>

#include "api/sluice.h"

#define NS              1000000000ull
#define TICK_NS         200000u /* an open loop sends what is due this often, so that it does not spin */
#define DRAIN_NS        (10 * NS)
#define CONNECTIONS_MAX 64u
#define KEY_BYTES       128u
#define VALUES_MAX      4099u /* a prime, so that a key's versions differ too */
#define VALUES_BYTES    (8u << 20)
#define FINE_BITS       8u /* of a latency: percentiles are exact to 0.4% */
#define BUCKETS         (64u << FINE_BITS)

enum target { SLUICE, REDIS, REDIS_WAIT, REDIS_STREAMS, NATS };

struct put {
    struct put *next;
    uint64_t due_ns;
    struct sluice_value *value;
    struct connection *connection;
    size_t head_size;
    char head[KEY_BYTES + 96]; /* what precedes the value on the wire */
};

struct queue {
    struct put *first, *last;
};

struct connection {
    int fd;
    uint32_t in_flight;
    struct queue sent; /* Redis answers in this order */
    struct iovec *out;
    size_t out_from, out_to;
    size_t in_size;
    char in[65536];
};

struct tally {
    uint64_t from_ns, count, refused, failed, max_ns;
    uint32_t buckets[BUCKETS];
};

static struct {
    const char *prefix;
    uint64_t keys, count, every_count;
    uint32_t bytes, depth, connections;
    double rate, warm, seconds, every;
    bool scatter, stamp, readings;
    enum target target;
} options = {.prefix = "", .keys = 1000, .bytes = 1024, .depth = 256, .connections = 1};

static struct {
    struct sluice_client *client;
    struct connection connections[CONNECTIONS_MAX];
    struct sluice_value *values[VALUES_MAX];
    uint32_t value_count, in_flight;
    struct put *puts;
    struct queue spare, unsent;
    uint64_t started, began_ns, ends_ns;
    struct tally whole, part;
    bool finished, complained;
} load;

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS + (uint64_t)now.tv_nsec;
}

static void *allocated(void *memory)
{
    if (memory == NULL)
        errx(1, "out of memory");
    return memory;
}

static void push(struct queue *queue, struct put *put)
{
    put->next = NULL;
    *(queue->first == NULL ? &queue->first : &queue->last->next) = put;
    queue->last = put;
}

static struct put *pop(struct queue *queue)
{
    struct put *put = queue->first;
    if (put == NULL)
        errx(1, "an answer came to no request");
    queue->first = put->next;
    return put;
}

/* A bijection: the finalizer of SplitMix64 (Steele, Lea and Flood, 2014). */
static uint64_t mixed(uint64_t x)
{
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

/* --- Figures --- */

enum outcome { DONE, REFUSED, FAILED };

static void tally_add(struct tally *tally, enum outcome outcome, uint64_t ns)
{
    tally->refused += outcome == REFUSED;
    tally->failed += outcome == FAILED;
    if (outcome != DONE)
        return;
    unsigned shift = 63 - (unsigned)__builtin_clzll(ns | 1u << FINE_BITS) - FINE_BITS;
    tally->buckets[(shift << FINE_BITS) + (ns >> shift)]++;
    tally->max_ns = ns > tally->max_ns ? ns : tally->max_ns;
    tally->count++;
}

static double percentile_us(const struct tally *tally, double share)
{
    uint64_t below = 0;
    for (unsigned i = 0; i < BUCKETS; i++) {
        below += tally->buckets[i];
        if ((double)below > share * (double)tally->count) {
            unsigned shift = i >> FINE_BITS == 0 ? 0 : (i >> FINE_BITS) - 1;
            return (double)((uint64_t)(i - (shift << FINE_BITS)) << shift) / 1000;
        }
    }
    return 0;
}

static void tally_print(const struct tally *tally, uint64_t now)
{
    double seconds = (double)(now - tally->from_ns) / NS;
    printf("{\"rate\":%.1f,\"p50_us\":%.1f,\"p99_us\":%.1f,\"p999_us\":%.1f,\"max_us\":%.1f,\"seconds\":%.3f,"
           "\"count\":%lu,\"refused\":%lu,\"failed\":%lu}\n",
           (double)tally->count / seconds, percentile_us(tally, 0.5), percentile_us(tally, 0.99),
           percentile_us(tally, 0.999), (double)tally->max_ns / 1000, seconds, tally->count, tally->refused,
           tally->failed);
    (void)fflush(stdout);
}

static void end_part(uint64_t now)
{
    tally_print(&load.part, now);
    memset(&load.part, 0, sizeof(load.part));
    load.part.from_ns = now;
}

/* --- The load --- */

static void start_due(uint64_t now);

static void finish(struct put *put, enum outcome outcome, const char *why)
{
    uint64_t now = now_ns();
    if (now >= load.whole.from_ns) {
        tally_add(&load.whole, outcome, now - put->due_ns);
        tally_add(&load.part, outcome, now - put->due_ns);
        if (options.every_count > 0 && load.part.count == options.every_count)
            end_part(now);
    }
    if (outcome != DONE && !load.complained) {
        warnx("the first put that was not acknowledged: %s", why);
        load.complained = true;
    }
    load.in_flight--;
    push(&load.spare, put);
    start_due(now);
}

static void sluice_answered(void *arg, const struct sluice_answer *answer)
{
    finish(arg, answer->status == SLUICE_OK ? DONE : answer->status == SLUICE_BUSY ? REFUSED : FAILED, answer->detail);
}

static void make_reading(struct sluice_operation *operation, uint64_t number)
{
    static char text[8];
    struct timespec now;
    unsigned hundredths = 1000 + (unsigned)(mixed(number) % 2000);
    clock_gettime(CLOCK_REALTIME, &now);
    operation->data = text;
    operation->data_size = (size_t)snprintf(text, sizeof(text), "%u.%02u", hundredths / 100, hundredths % 100);
    operation->has_object_time = true;
    operation->object_time_ns = (uint64_t)now.tv_sec * NS + (uint64_t)now.tv_nsec;
}

static void start(uint64_t due_ns)
{
    struct put *put = pop(&load.spare);
    uint64_t number = load.started++;
    char key[KEY_BYTES];
    int size = options.scatter ? snprintf(key, sizeof(key), "%s%016lx", options.prefix, mixed(number % options.keys))
                               : snprintf(key, sizeof(key), "%s%08lu", options.prefix, number % options.keys);
    load.in_flight++;
    put->due_ns = due_ns;
    put->value = load.values[number % load.value_count];
    if (options.target == SLUICE) {
        struct sluice_operation operation = {.kind = SLUICE_PUT,
                                             .key = key,
                                             .key_size = (size_t)size,
                                             .content_type = "application/octet-stream",
                                             .content_type_size = 24,
                                             .data_size = options.bytes};
        if (options.readings)
            make_reading(&operation, number);
        else if (options.stamp)
            operation.data = memcpy(sluice_value_data(put->value), &due_ns, sizeof(due_ns));
        else
            operation.value = put->value;
        const struct sluice_write request = {.operations = &operation, .operation_count = 1};
        sluice_write(load.client, &request, sluice_answered, put);
        return;
    }
    if (options.target == NATS)
        size = snprintf(put->head, sizeof(put->head), "PUB %s ack.%td %u\r\n", key, put - load.puts, options.bytes);
    else if (options.target == REDIS_STREAMS)
        size = snprintf(put->head, sizeof(put->head),
                        "*8\r\n$4\r\nXADD\r\n$%d\r\n%s\r\n"
                        "$6\r\nMAXLEN\r\n$1\r\n~\r\n$3\r\n512\r\n$1\r\n*\r\n$1\r\nv\r\n$%u\r\n",
                        size, key, options.bytes);
    else
        size =
            snprintf(put->head, sizeof(put->head), "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%u\r\n", size, key, options.bytes);
    put->head_size = (size_t)size;
    push(&load.unsent, put);
}

static uint64_t next_due_ns(uint64_t now)
{
    if (options.rate == 0)
        return now;
    return load.began_ns + (uint64_t)((double)load.started * NS / options.rate) / TICK_NS * TICK_NS;
}

/* An overloaded open loop also ends on time. The puts that it never sent lower its rate. */
static bool more_to_send(uint64_t now)
{
    return now < load.ends_ns && (options.count == 0 || load.started < options.count);
}

static void start_due(uint64_t now)
{
    while (load.in_flight < options.depth && more_to_send(now) && next_due_ns(now) <= now)
        start(options.rate == 0 ? now_ns() : next_due_ns(now));
    load.finished = load.in_flight == 0 && !more_to_send(now);
}

/* --- Redis and NATS: pipelined, and sent from the values' own memory --- */

static void append(struct connection *connection, const void *bytes, size_t size)
{
    connection->out[connection->out_to++] = (struct iovec){(void *)bytes, size};
}

static void transmit(struct connection *connection)
{
    while (connection->out_from < connection->out_to) {
        size_t count = connection->out_to - connection->out_from;
        struct msghdr message = {.msg_iov = &connection->out[connection->out_from],
                                 .msg_iovlen = count < IOV_MAX ? count : IOV_MAX};
        ssize_t sent = sendmsg(connection->fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (sent < 0 && errno == EAGAIN)
            break;
        if (sent < 0)
            err(1, "cannot send");
        for (size_t left = (size_t)sent; left > 0;) {
            struct iovec *part = &connection->out[connection->out_from];
            size_t taken = left < part->iov_len ? left : part->iov_len;
            *part = (struct iovec){(char *)part->iov_base + taken, part->iov_len - taken};
            connection->out_from += part->iov_len == 0;
            left -= taken;
        }
    }
    connection->out_to -= connection->out_from;
    memmove(connection->out, connection->out + connection->out_from, connection->out_to * sizeof(struct iovec));
    connection->out_from = 0;
}

static void send_unsent(struct connection *connection)
{
    static const char wait[] = "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n";
    uint32_t share = (options.depth + options.connections - 1) / options.connections;
    /* WAIT blocks its connection, so further puts are better off on another one. */
    if (options.target != REDIS_WAIT || connection->in_flight == 0) {
        for (; load.unsent.first != NULL && connection->in_flight < share; connection->in_flight++) {
            struct put *put = pop(&load.unsent);
            put->connection = connection;
            append(connection, put->head, put->head_size);
            append(connection, sluice_value_data(put->value), options.bytes);
            append(connection, "\r\n", 2);
            if (options.target != NATS)
                push(&connection->sent, put);
        }
        if (options.target == REDIS_WAIT && connection->in_flight > 0)
            append(connection, wait, sizeof(wait) - 1);
    }
    transmit(connection);
}

static void redis_said(struct connection *connection, const char *line)
{
    if (line[0] == '$') /* the size of a stream entry's ID, which is on the next line */
        return;
    if (line[0] == '-' || strcmp(line, ":0") == 0)
        errx(1, "Redis answered: %s", line);
    if (options.target != REDIS_WAIT) {
        connection->in_flight--;
        finish(pop(&connection->sent), DONE, "");
    } else if (line[0] == ':') {
        for (; connection->in_flight > 0; connection->in_flight--)
            finish(pop(&connection->sent), DONE, "");
    }
}

/* An acknowledgement is two lines: "MSG ack.PUT ...", and JSON. Only the first connection subscribes to them. */
static void nats_said(struct connection *connection, const char *line)
{
    static struct put *answered;
    if (strncmp(line, "MSG ack.", 8) == 0) {
        answered = &load.puts[strtoul(line + 8, NULL, 10) % options.depth];
    } else if (line[0] == '{' && answered != NULL) {
        answered->connection->in_flight--;
        finish(answered, strstr(line, "\"error\"") == NULL ? DONE : FAILED, line);
    } else if (strcmp(line, "PING") == 0) {
        append(connection, "PONG\r\n", 6);
    } else if (line[0] == '-') {
        errx(1, "NATS answered: %s", line);
    }
}

static void receive(struct connection *connection)
{
    char *line = connection->in, *end;
    ssize_t size = recv(connection->fd, line + connection->in_size, sizeof(connection->in) - connection->in_size, 0);
    if (size <= 0)
        errx(1, "the server closed the connection");
    size_t left = connection->in_size + (size_t)size;
    while ((end = memmem(line, left, "\r\n", 2)) != NULL) {
        *end = '\0';
        (options.target == NATS ? nats_said : redis_said)(connection, line);
        left -= (size_t)(end + 2 - line);
        line = end + 2;
    }
    memmove(connection->in, line, left);
    connection->in_size = left;
}

static void connect_to_peer(const char *port)
{
    static const char hello[] = "CONNECT {\"verbose\":false}\r\n", subscribe[] = "SUB ack.* 1\r\n";
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
                                        .sin_addr = {htonl(INADDR_LOOPBACK)}};
    for (uint32_t i = 0; i < options.connections; i++) {
        struct connection *connection = &load.connections[i];
        connection->out = allocated(calloc(3 * (size_t)options.depth + 64, sizeof(struct iovec)));
        connection->fd = socket(AF_INET, SOCK_STREAM, 0);
        if (connection->fd < 0 || connect(connection->fd, (const struct sockaddr *)&address, sizeof(address)) != 0 ||
            setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0)
            err(1, "cannot connect to port %s", port);
        if (options.target == NATS)
            append(connection, hello, sizeof(hello) - 1);
        if (options.target == NATS && i == 0)
            append(connection, subscribe, sizeof(subscribe) - 1);
        transmit(connection);
    }
}

/* --- The loop --- */

static void sleep_on(struct pollfd *fds, size_t count, uint64_t ns)
{
    const struct timespec timeout = {(time_t)(ns / NS), (long)(ns % NS)};
    if (ppoll(fds, count, &timeout, NULL) < 0 && errno != EINTR)
        err(1, "cannot poll");
}

static uint64_t pause_ns(void)
{
    uint64_t now = now_ns(), due = next_due_ns(now), most = NS / 100;
    if (load.in_flight == options.depth || !more_to_send(now))
        return load.finished ? 0 : most;
    return due <= now ? 0 : due - now < most ? due - now : most;
}

static void step_peer(void)
{
    struct pollfd fds[CONNECTIONS_MAX] = {0};
    for (uint32_t i = 0; i < options.connections; i++) {
        struct connection *connection = &load.connections[i];
        send_unsent(connection);
        fds[i] = (struct pollfd){connection->fd, connection->out_to > 0 ? POLLIN | POLLOUT : POLLIN, 0};
    }
    sleep_on(fds, options.connections, pause_ns());
    for (uint32_t i = 0; i < options.connections; i++)
        if (fds[i].revents & ~POLLOUT)
            receive(&load.connections[i]);
}

static void step_sluice(void)
{
    if (options.rate == 0) {
        (void)sluice_wait(load.client, &load.finished, 10);
        return;
    }
    sluice_process(load.client);
    if (sluice_arm(load.client)) {
        uint64_t ours = pause_ns(), theirs = sluice_timeout_ns(load.client);
        sleep_on(&(struct pollfd){sluice_fd(load.client), POLLIN, 0}, 1, ours < theirs ? ours : theirs);
    }
}

static void connect_to_sluice(char **addresses, size_t count)
{
    const struct sluice_options how = {
        .size = sizeof(how), .nodes = (const char *const *)addresses, .node_count = count};
    if (sluice_open(&how, &load.client) != SLUICE_OK)
        errx(1, "cannot use the address %s", addresses[0]);
    for (int i = 0; i < 500 && !sluice_ready(load.client); i++)
        (void)sluice_wait(load.client, &load.finished, 10);
    if (!sluice_ready(load.client))
        errx(1, "the nodes do not answer");
}

static void prepare(void)
{
    uint32_t fit = VALUES_BYTES / options.bytes;
    uint64_t word = 0;
    load.value_count = fit > VALUES_MAX ? VALUES_MAX : fit < 2 ? 3 : fit | 1;
    for (uint32_t i = 0; i < load.value_count; i++) {
        load.values[i] = allocated(sluice_value_create(options.bytes));
        uint8_t *data = sluice_value_data(load.values[i]);
        for (uint32_t at = 0; at < options.bytes; at += 8)
            memcpy(data + at, &(uint64_t){mixed(++word)}, options.bytes - at < 8 ? options.bytes - at : 8);
    }
    load.puts = allocated(calloc(options.depth, sizeof(*load.puts)));
    for (uint32_t i = 0; i < options.depth; i++)
        push(&load.spare, &load.puts[i]);
}

static void run(void)
{
    uint64_t now = load.began_ns = now_ns(), every_ns = (uint64_t)(options.every * NS);
    load.whole.from_ns = load.part.from_ns = now + (uint64_t)(options.warm * NS);
    load.ends_ns = options.seconds > 0 ? load.whole.from_ns + (uint64_t)(options.seconds * NS) : UINT64_MAX;
    uint64_t part_ends_ns = load.part.from_ns + every_ns, progress_ns = now, answered = 0;
    for (start_due(now); !load.finished && now - progress_ns < DRAIN_NS; start_due(now)) {
        (options.target == SLUICE ? step_sluice : step_peer)();
        now = now_ns();
        if (load.in_flight == 0 || load.started - load.in_flight != answered)
            progress_ns = now;
        answered = load.started - load.in_flight;
        if (every_ns > 0 && now >= part_ends_ns) {
            end_part(now);
            part_ends_ns += every_ns;
        }
    }
    load.whole.failed += load.in_flight; /* never answered */
    tally_print(&load.whole, now);
}

static bool parse(int argc, char **argv)
{
    static const char *const targets[] = {"sluice", "redis", "redis-wait", "redis-streams", "nats"};
    static const struct option known[] = {
        {"prefix", 1, NULL, 'p'},      {"keys", 1, NULL, 'k'},     {"scatter", 0, NULL, 'x'},
        {"bytes", 1, NULL, 'b'},       {"depth", 1, NULL, 'd'},    {"rate", 1, NULL, 'r'},
        {"connections", 1, NULL, 'c'}, {"stamp", 0, NULL, 't'},    {"warm", 1, NULL, 'w'},
        {"count", 1, NULL, 'n'},       {"seconds", 1, NULL, 's'},  {"every-count", 1, NULL, 'E'},
        {"every", 1, NULL, 'e'},       {"readings", 0, NULL, 'R'}, {NULL, 0, NULL, 0}};
    for (int letter; (letter = getopt_long(argc, argv, "", known, NULL)) != -1;) {
        char *rest = "";
        double number = optarg == NULL || letter == 'p' ? 0 : strtod(optarg, &rest);
        if (letter == '?' || *rest != '\0' || !(number >= 0 && number <= UINT32_MAX))
            return false;
        options.prefix = letter == 'p' ? optarg : options.prefix;
        options.keys = letter == 'k' ? (uint64_t)number : options.keys;
        options.bytes = letter == 'b' ? (uint32_t)number : options.bytes;
        options.depth = letter == 'd' ? (uint32_t)number : options.depth;
        options.connections = letter == 'c' ? (uint32_t)number : options.connections;
        options.count = letter == 'n' ? (uint64_t)number : options.count;
        options.every_count = letter == 'E' ? (uint64_t)number : options.every_count;
        options.rate = letter == 'r' ? number : options.rate;
        options.warm = letter == 'w' ? number : options.warm;
        options.seconds = letter == 's' ? number : options.seconds;
        options.every = letter == 'e' ? number : options.every;
        options.scatter |= letter == 'x';
        options.stamp |= letter == 't';
        options.readings |= letter == 'R';
    }
    while (optind < argc && options.target <= NATS && strcmp(argv[optind], targets[options.target]) != 0)
        options.target++;
    return argc - optind >= 2 && options.target <= NATS && options.keys > 0 && options.bytes >= 8 &&
           options.depth > 0 && options.connections > 0 && options.connections <= CONNECTIONS_MAX &&
           strlen(options.prefix) < KEY_BYTES - 24 && (options.seconds > 0 || options.count > 0) &&
           (!(options.stamp || options.readings) || options.target == SLUICE);
}

int main(int argc, char **argv)
{
    if (!parse(argc, argv))
        errx(64, "usage: write_load [OPTION...] --seconds S|--count N sluice|redis|redis-wait|redis-streams|nats "
                 "ADDRESS...\n"
                 "The options are described in tests/bench/write_load.c.");
    (void)prctl(PR_SET_TIMERSLACK, 1);
    prepare();
    if (options.target == SLUICE)
        connect_to_sluice(&argv[optind + 1], (size_t)(argc - optind - 1));
    else
        connect_to_peer(argv[optind + 1]);
    run();
    return 0;
}
