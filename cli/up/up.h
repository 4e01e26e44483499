/* The parts of `sluice up`: its options, the data directory's layout, one node in this process, several as children. */
#ifndef CLI_UP_H
#define CLI_UP_H

#include <sys/types.h>

#include "cli/common/cli.h"
#include "cli/up/up_site.h"
#include "gateway/options.h"
#include "node/options.h"

#define UP_NODES_MAX     9u
#define UP_ADDRESS_BYTES 128

/* Options as they were given, for child processes. */
struct up_given {
    struct up_option {
        const struct option_row *row;
        char *text;
    } * items;
    size_t count;
};

struct up {
    struct cli_common common; /* its URL is where the gateway will answer */
    const char *data;         /* as given, for people */
    char *path;               /* absolute */
    const char *http, *grpc;  /* ADDR:PORT */
    const char *program;      /* as this program was called, for examples */
    bool verbose, check_only, syntax_only;
    uint32_t nodes;   /* 0: as the directory says */
    uint32_t members; /* of those, how many belonged to the cluster before this start */
    bool tcp, fabric_set;
    uint32_t restart_after_s;
    struct node_settings node; /* for a node and a gateway in this process */
    struct gateway_settings gateway;
    struct up_given node_given, gateway_given;
    struct up_site site;
    int lock_fd;
    char cluster[40]; /* the cluster's name, unlike any other's */
    uint16_t ports[UP_NODES_MAX];
};

/* --- up_options.c ------------------------------------------------------------------------------------------------ */

/* Initializes `self` from the command line. Returns false after a complaint; --help and most errors end the process. */
bool up_read_options(struct up *self, int argc, char **argv);
/* Complains if an option that describes one node is given for several. */
bool up_options_fit_nodes(const struct up *self);
/* The --health address of node 1 … nodes of several: the given port, then the next ones. Free it. */
char *up_health_address(const struct up *self, unsigned node);
bool up_is_given(const struct up_given *given, const char *name);

/* --- up_layout.c: DATA/up.ini says what was made there; node N lives in DATA/nodeN ---------------------------------
 */

/* Makes the directory, locks it, reads or creates its up.ini, picks ports. Complains and returns an exit code. */
int up_layout_open(struct up *self);
/* Records the nodes and the fabric once they have started, so that a failed start asks nothing of the next one. */
void up_layout_commit(const struct up *self);
/* Has this node become a member of the cluster? */
bool up_has_joined(const struct up *self, unsigned node);
/* These two change no file, and complain if the start would fail: the first reads up.ini, the second checks all. */
bool up_layout_check(struct up *self);
bool up_check(struct up *self);
void up_layout_close(struct up *self);
/* DATA/NAME; free it. */
char *up_path(const struct up *self, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Where node 1 … nodes listens: "shm:…" or "tcp:…". */
void up_address(const struct up *self, unsigned node, char out[UP_ADDRESS_BYTES]);
/* Can ADDR:PORT be listened on? Complains if not. */
bool up_can_listen(const struct up *self, const char *option, const char *address);

/* --- up.c ----------------------------------------------------------------------------------------------------------
 */

/* Does the gateway say that the cluster is ready? */
bool up_ready(const struct up *self);
/* What a person can do now. */
void up_greet(const struct up *self);

/* Serve until a signal or a failure. SIGINT, SIGTERM, SIGHUP and SIGCHLD are blocked. Return an exit code. */
int up_single(struct up *self);
int up_cluster(struct up *self);

#endif
