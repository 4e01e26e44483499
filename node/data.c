/* The data directory. It belongs to one node of one cluster for ever; its file node.json says which. */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "node/check__.h"
#include "node/node__.h"
#include "protocol/map/barrier.h"
#include "protocol/text/hex.h"

#define CHECKSUM "crc32c"
#define ASIDE    "set-aside-"

static enum sluice_status make_directory(const char *path, char *error, size_t error_size)
{
    char *copy = strdup(path);
    if (copy == NULL)
        return SLUICE_MEMORY;
    for (char *at = copy + 1;; at++) {
        char was = *at;
        if (was != '/' && was != '\0')
            continue;
        *at = '\0';
        if (mkdir(copy, 0750) != 0 && errno != EEXIST) {
            snprintf(error, error_size, "cannot create the data directory %s: %s; name another one with --data", copy,
                     strerror(errno));
            free(copy);
            return SLUICE_IO;
        }
        *at = was;
        if (was == '\0')
            break;
    }
    free(copy);
    return SLUICE_OK;
}

static enum sluice_status lock_directory(struct node *self, char *error, size_t error_size)
{
    char *path = data__path(self, "lock");
    if (path == NULL)
        return SLUICE_MEMORY;
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    free(path);
    if (fd < 0) {
        snprintf(error, error_size, "cannot open a file in %s: %s; check its owner and permissions",
                 self->options.data_path, strerror(errno));
        return SLUICE_IO;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        snprintf(error, error_size,
                 "another process uses the data directory %s; stop it or name another one with --data",
                 self->options.data_path);
        close(fd);
        return SLUICE_CONFLICT;
    }
    self->identity.lock_fd = fd;
    return SLUICE_OK;
}

static bool read_cluster(const char *text, uint8_t cluster[16])
{
    return text != NULL && strlen(text) == 32 && hex_read(text, cluster, 16);
}

/* Of all members but itself, as JSON without spaces and sorted by name. A flipped bit may leave text that makes sense:
 * another cluster, other founders, an earlier start. NULL: no memory. */
static json_t *checksum(const json_t *document)
{
    json_t *rest = json_copy((json_t *)(uintptr_t)document);
    (void)json_object_del(rest, CHECKSUM);
    char *text = rest == NULL ? NULL : json_dumps(rest, JSON_COMPACT | JSON_SORT_KEYS);
    json_t *sum = text == NULL ? NULL : json_integer(crc32c(text, strlen(text)));
    json_decref(rest);
    free(text);
    return sum;
}

/* Earlier releases wrote none, and write none after a way back. */
static bool checksum_fits(const json_t *document)
{
    const json_t *noted = json_object_get(document, CHECKSUM);
    json_t *sum = noted == NULL ? NULL : checksum(document);
    bool fits = noted == NULL || json_equal(noted, sum) != 0;
    json_decref(sum);
    return fits;
}

/* Written beside the old one, made durable, then renamed over it. */
static enum sluice_status write_identity(struct node *self, const char *path, char *error, size_t error_size)
{
    if (self->identity.final)
        return SLUICE_OK;
    char hex[33];
    char *temporary = data__path(self, "node.json.new");
    json_t *members = json_array(), *document = NULL;
    enum sluice_status status = SLUICE_MEMORY;
    char *text = NULL;
    hex_write(self->identity.cluster, sizeof(self->identity.cluster), hex);
    for (size_t i = 0; i < self->identity.founder_count; i++)
        json_array_append_new(members, json_integer(self->identity.founders[i]));
    document = json_pack("{s:i, s:s, s:i, s:I, s:o}", "format", (int)self->identity.format, "cluster", hex, "node",
                         self->identity.id, "starts", (json_int_t)self->identity.incarnation, "members", members);
    json_t *peers = self->identity.peers == NULL ? NULL : json_loads(self->identity.peers, 0, NULL);
    if (document != NULL && peers != NULL)
        json_object_set(document, "peers", peers);
    if (document != NULL && self->identity.joined != 0)
        json_object_set_new(document, "joined", json_integer((json_int_t)self->identity.joined));
    json_decref(peers);
    if (document != NULL && self->identity.life != 0)
        json_object_set_new(document, "life", json_integer((json_int_t)self->identity.life));
    if (document != NULL && self->identity.survivors != 0) /* no node is 0, and JSON has 63 bits */
        json_object_set_new(document, "survivors", json_integer((json_int_t)(self->identity.survivors >> 1)));
    if (document != NULL && self->identity.rebuild)
        json_object_set_new(document, "rebuild", json_true());
    if (document != NULL && self->identity.abandoned)
        json_object_set_new(document, "abandoned", json_true());
    if (document != NULL && json_object_set_new(document, CHECKSUM, checksum(document)) == 0)
        text = json_dumps(document, JSON_INDENT(2) | JSON_SORT_KEYS);
    if (temporary == NULL || text == NULL)
        goto out;
    status = SLUICE_IO;
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
    if (fd >= 0) {
        size_t size = strlen(text);
        bool good = write(fd, text, size) == (ssize_t)size && fsync(fd) == 0;
        good = close(fd) == 0 && good;
        int directory = open(self->options.data_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (good && rename(temporary, path) == 0 && directory >= 0 && fsync(directory) == 0)
            status = SLUICE_OK;
        if (directory >= 0)
            close(directory);
    }
    if (status != SLUICE_OK && (errno == ENOSPC || errno == EDQUOT))
        status = SLUICE_STORAGE_FULL;
    if (status != SLUICE_OK)
        snprintf(error, error_size, "cannot write %s: %s", path, strerror(errno));
out:
    json_decref(document);
    free(text);
    free(temporary);
    return status;
}

/* Whom the first start named; a node that joined has none before it followed a map, and knows from its peers where the
 * others are. */
static enum sluice_status read_members(struct node *self, const json_t *members, const json_t *peers)
{
    size_t count = json_array_size(members), k;
    const char *name;
    json_t *addresses;
    const json_t *address;
    if ((count == 0 && peers == NULL) || count > NODE_FOUNDERS_MAX)
        return SLUICE_CORRUPT;
    for (size_t i = 0; i < count; i++) {
        json_int_t id = json_integer_value(json_array_get(members, i));
        if (id < 1 || id >= PAIRS_NODES_MAX)
            return SLUICE_CORRUPT;
        self->identity.founders[i] = (uint16_t)id;
    }
    self->identity.founder_count = count;
    if (peers == NULL)
        return SLUICE_OK;
    self->identity.peers = json_dumps(peers, JSON_COMPACT | JSON_SORT_KEYS);
    if (self->identity.peers == NULL)
        return SLUICE_MEMORY;
    json_object_foreach((json_t *)(uintptr_t)peers, name, addresses)
    {
        int number = atoi(name);
        if (number < 1 || number >= PAIRS_NODES_MAX)
            return SLUICE_CORRUPT;
        struct node__member *member = members__make(self, (uint16_t)number);
        if (member == NULL)
            return SLUICE_MEMORY;
        if (member->address_count > 0)
            continue; /* the options say where it is by now */
        json_array_foreach(addresses, k, address)
        {
            if (json_is_string(address) && members__add_address(member, json_string_value(address)) != SLUICE_OK)
                return SLUICE_MEMORY;
        }
    }
    return SLUICE_OK;
}

/* A directory of another node is that node's only copy, unless that node runs without it. */
static bool is_clone(struct node *self, const json_t *document, json_int_t owner)
{
    return read_cluster(json_string_value(json_object_get(document, "cluster")), self->identity.cluster) &&
           join__owner_runs(self, (uint16_t)owner);
}

static enum sluice_status read_identity(struct node *self, const char *path, char *error, size_t error_size)
{
    json_error_t where;
    json_t *document = json_load_file(path, 0, &where);
    if (document == NULL) {
        snprintf(error, error_size, "%s is corrupt: %s; restore it, or start this node with an empty data directory",
                 path, where.text);
        return SLUICE_CORRUPT;
    }
    enum sluice_status status = SLUICE_CORRUPT;
    json_int_t format = json_integer_value(json_object_get(document, "format"));
    json_int_t id = json_integer_value(json_object_get(document, "node"));
    if (format < 1 || format > (json_int_t)release_formats_latest()->node) {
        snprintf(error, error_size,
                 "%s has format %lld, this program reads formats up to %u; use the release that wrote it", path,
                 (long long)format, release_formats_latest()->node);
        status = SLUICE_VERSION;
    } else if (!checksum_fits(document)) {
        snprintf(error, error_size,
                 "%s is corrupt: its " CHECKSUM
                 " does not match its contents; restore the file, or remove that line if you edited it on purpose",
                 path);
    } else if (json_is_true(json_object_get(document, "abandoned"))) {
        self->identity.abandoned = true;
        status = SLUICE_OK;
    } else if (id != self->options.id && is_clone(self, document, id)) {
        LOG_WARN("node", "the data directory is a clone of node %lld's, which is running", (long long)id);
        self->identity.abandoned = true;
        status = SLUICE_OK;
    } else if (id != self->options.id) {
        snprintf(error, error_size,
                 "the data directory %s belongs to node %lld, this is node %u; name this node's own with --data",
                 self->options.data_path, (long long)id, self->options.id);
        status = SLUICE_CONFLICT;
    } else if (!read_cluster(json_string_value(json_object_get(document, "cluster")), self->identity.cluster) ||
               read_members(self, json_object_get(document, "members"), json_object_get(document, "peers")) !=
                   SLUICE_OK) {
        snprintf(error, error_size, "%s is corrupt: its cluster or members are invalid; restore it", path);
    } else {
        self->identity.format = (uint32_t)format;
        self->identity.incarnation = (uint64_t)json_integer_value(json_object_get(document, "starts"));
        self->identity.joined = (uint64_t)json_integer_value(json_object_get(document, "joined"));
        self->identity.life = (uint64_t)json_integer_value(json_object_get(document, "life"));
        self->identity.survivors = (uint64_t)json_integer_value(json_object_get(document, "survivors")) << 1;
        self->identity.rebuild = json_is_true(json_object_get(document, "rebuild"));
        status = SLUICE_OK;
    }
    json_decref(document);
    return status;
}

/* Moves the node's files to a folder beside them. node.json goes first: a log without it is refused, while a node.json
 * without its log would pass for a node that has never accepted anything. */
static enum sluice_status set_aside(struct node *self, char *error, size_t error_size)
{
    static const char *const names[] = {"node.json", "store", "lambdas", "scrub.json", "log"};
    char *folder = data__path(self, ASIDE "XXXXXX");
    if (folder == NULL)
        return SLUICE_MEMORY;
    int from = open(self->options.data_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int to = from < 0 || mkdtemp(folder) == NULL ? -1 : open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool good = to >= 0;
    for (size_t i = 0; good && i < sizeof(names) / sizeof(names[0]); i++)
        good = (renameat(from, names[i], to, names[i]) == 0 || errno == ENOENT) && fsync(to) == 0 && fsync(from) == 0;
    if (good)
        LOG_WARN("node", "the former data are in %s, which can be deleted; this node starts empty", folder);
    else
        snprintf(error, error_size, "the former data cannot be moved to %s: %s", folder, strerror(errno));
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
    free(folder);
    return good ? SLUICE_OK : SLUICE_IO;
}

static bool founding_allowed(const struct node *self)
{
    const char *marker = self->options.bootstrap_marker;
    /* A marker that cannot be looked at may be there. */
    bool marked = marker != NULL && (access(marker, F_OK) == 0 || errno != ENOENT);
    return self->options.bootstrap != NODE_BOOTSTRAP_NEVER && !marked && !self->identity.abandoned;
}

static enum sluice_status check_founding(const struct node *self, bool allowed, char *error, size_t error_size)
{
    if (self->options.compute) {
        snprintf(error, error_size,
                 "a compute node cannot be an initial member: leave it out of --peer, and name a running member with "
                 "--join");
        return SLUICE_INVALID;
    }
    if (self->member_count > NODE_FOUNDERS_MAX) {
        snprintf(error, error_size,
                 "a cluster begins with at most %d nodes; %zu were given as peers. Start it with fewer, and let the "
                 "others --join",
                 NODE_FOUNDERS_MAX, self->member_count);
        return SLUICE_INVALID;
    }
    if (self->member_count == 1 && !allowed) {
        snprintf(
            error, error_size,
            "the data directory %s is empty, and founding a cluster is forbidden (--bootstrap, --bootstrap-marker); "
            "mount the node's volume, or name a running member with --join",
            self->options.data_path);
        return SLUICE_CONFLICT;
    }
    return SLUICE_OK;
}

enum sluice_status data__check(struct node *self, char *error, size_t error_size)
{
    char *path = data__path(self, "node.json");
    if (path == NULL)
        return SLUICE_MEMORY;
    enum sluice_status status = SLUICE_OK;
    if (access(path, F_OK) == 0)
        status = read_identity(self, path, error, error_size);
    else if (errno != EACCES && self->options.join_count == 0)
        status = check_founding(self, founding_allowed(self), error, error_size);
    free(path);
    return status;
}

/* An empty directory of an initial member: it founds the cluster with the others, unless they have one. */
static enum sluice_status found_or_join(struct node *self, char *error, size_t error_size)
{
    bool allowed = founding_allowed(self), founded = true;
    enum sluice_status status = check_founding(self, allowed, error, error_size);
    if (status != SLUICE_OK)
        return status;
    if (allowed && (self->member_count == 1 || self->options.bootstrap == NODE_BOOTSTRAP_AT_ONCE))
        discover__found_alone(self);
    else
        status = discover__cluster(self, allowed, &founded, error, error_size);
    if (status != SLUICE_OK)
        return status;
    if (!founded)
        return join__ask(self, error, error_size);
    for (size_t i = 0; i < self->member_count; i++)
        self->identity.founders[i] = self->members[i].id;
    self->identity.founder_count = self->member_count;
    return SLUICE_OK;
}

static enum sluice_status begin_empty(struct node *self, char *error, size_t error_size)
{
    char *log = data__path(self, "log");
    if (log == NULL)
        return SLUICE_MEMORY;
    bool has_log = access(log, F_OK) == 0;
    free(log);
    if (has_log) {
        snprintf(error, error_size, "%s has a WAL but no node.json to identify its node; restore that file",
                 self->options.data_path);
        return SLUICE_CORRUPT;
    }
    enum sluice_status status =
        self->options.join_count > 0 ? join__ask(self, error, error_size) : found_or_join(self, error, error_size);
    self->identity.abandoned = false;
    if (status != SLUICE_OK || self->identity.founder_count > 0)
        return status;
    self->identity.life = self->identity.incarnation + 1;
    data__keep_peers(self);
    return SLUICE_OK;
}

enum sluice_status data__open(struct node *self, char *error, size_t error_size)
{
    self->identity.lock_fd = -1;
    self->identity.id = self->options.id;
    self->identity.format = release_formats_at(0)->node;
    enum sluice_status status = make_directory(self->options.data_path, error, error_size);
    if (status == SLUICE_OK)
        status = lock_directory(self, error, error_size);
    if (status != SLUICE_OK)
        return status;
    char *path = data__path(self, "node.json");
    if (path == NULL)
        return SLUICE_MEMORY;
    bool empty = access(path, F_OK) != 0;
    if (!empty)
        status = read_identity(self, path, error, error_size);
    if (status == SLUICE_OK && !empty && !self->identity.abandoned &&
        self->identity.format < release_formats_at(BARRIER_LEVEL)->node)
        status = join__check_releases(self, error, error_size);
    if (status == SLUICE_OK && self->identity.abandoned)
        status = set_aside(self, error, error_size);
    if (status == SLUICE_OK && (empty || self->identity.abandoned))
        status = begin_empty(self, error, error_size);
    if (status == SLUICE_OK) {
        /* Before the database and the WAL change their formats, so that an old release refuses the directory. */
        if (self->identity.format < release_formats_at(0)->node)
            self->identity.format = release_formats_at(0)->node;
        self->identity.incarnation++;
        if (self->identity.rebuild)
            self->identity.life = self->identity.incarnation;
        status = write_identity(self, path, error, error_size);
    }
    free(path);
    return status;
}

static enum sluice_status rewrite_identity(struct node *self, char *error, size_t error_size)
{
    char *path = data__path(self, "node.json");
    enum sluice_status status = path == NULL ? SLUICE_MEMORY : write_identity(self, path, error, error_size);
    free(path);
    return status;
}

enum sluice_status data__restart_marks(struct node *self, char *error, size_t error_size)
{
    /* If the directory is also an older copy, the marks no longer show that its incarnation was used before. */
    self->identity.life = self->identity.incarnation = rebuild__incarnation_above(self->identity.incarnation);
    return rewrite_identity(self, error, error_size);
}

enum sluice_status data__rebuild_begun(struct node *self, char *error, size_t error_size)
{
    if (!self->identity.rebuild)
        return SLUICE_OK;
    self->identity.rebuild = false;
    return rewrite_identity(self, error, error_size);
}

enum sluice_status data__write_last(struct node *self, const struct node__identity *next)
{
    char error[256] = "out of memory";
    const struct node__identity running = self->identity;
    self->identity = *next;
    enum sluice_status status = rewrite_identity(self, error, sizeof(error));
    self->identity = running;
    self->identity.final = true;
    if (status != SLUICE_OK)
        LOG_ERROR("node", "%s", error);
    return status;
}

void data__mark_founded(struct node *self)
{
    const char *marker = self->options.bootstrap_marker;
    if (marker == NULL || self->marker_made)
        return;
    self->marker_made = true;
    if (access(marker, F_OK) == 0)
        return;
    int fd = open(marker, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0 || fsync(fd) != 0)
        LOG_WARN("node", "the bootstrap marker %s cannot be created: %s", marker, strerror(errno));
    if (fd >= 0)
        close(fd);
}

static json_t *peers_document(const struct node *self)
{
    json_t *peers = json_object();
    for (size_t i = 0; i < self->member_count; i++) {
        const struct node__member *member = &self->members[i];
        char id[8];
        json_t *addresses = json_array();
        for (size_t k = 0; k < member->address_count; k++)
            json_array_append_new(addresses, json_string(member->addresses[k]));
        snprintf(id, sizeof(id), "%u", member->id);
        /* A compute node is no help at a start, and the map names it soon enough. */
        if (member->known && !member->compute && member->id != self->options.id)
            json_object_set_new(peers, id, addresses);
        else
            json_decref(addresses);
    }
    return peers;
}

void data__keep_peers(struct node *self)
{
    char error[256] = "out of memory";
    json_t *peers = peers_document(self);
    char *text = peers == NULL ? NULL : json_dumps(peers, JSON_COMPACT | JSON_SORT_KEYS);
    char *path = data__path(self, "node.json");
    json_decref(peers);
    enum sluice_status status = text == NULL || path == NULL ? SLUICE_MEMORY : SLUICE_OK;
    if (status == SLUICE_OK && (self->identity.peers == NULL || strcmp(self->identity.peers, text) != 0)) {
        free(self->identity.peers);
        self->identity.peers = text;
        text = NULL;
        status = write_identity(self, path, error, sizeof(error));
    }
    /* Not fatal: the file as it was is whole, and names peers that knew the others a moment ago. */
    if (status != SLUICE_OK)
        LOG_WARN("node", "cannot save the addresses of the other nodes: %s", error);
    free(text);
    free(path);
}

enum sluice_status data__keep_founders(struct node *self, uint64_t founders)
{
    char error[256];
    if (self->identity.founder_count > 0)
        return SLUICE_OK;
    if (self->identity.joined == 0)
        self->identity.joined = 1; /* it joined when that was not noted yet */
    for (uint16_t node = 1; node < PAIRS_NODES_MAX && self->identity.founder_count < NODE_FOUNDERS_MAX; node++)
        if ((founders >> node & 1) != 0)
            self->identity.founders[self->identity.founder_count++] = node;
    return rewrite_identity(self, error, sizeof(error));
}

enum sluice_status data__use_format(struct node *self, uint32_t format)
{
    char error[256];
    if (format <= self->identity.format)
        return SLUICE_OK;
    char *path = data__path(self, "node.json");
    if (path == NULL)
        return SLUICE_MEMORY;
    self->identity.format = format;
    enum sluice_status status = write_identity(self, path, error, sizeof(error));
    if (status != SLUICE_OK)
        LOG_ERROR("node", "%s", error);
    free(path);
    return status;
}

void data__close(struct node *self)
{
    free(self->identity.peers);
    self->identity.peers = NULL;
    if (self->identity.lock_fd >= 0)
        close(self->identity.lock_fd);
    self->identity.lock_fd = -1;
}
