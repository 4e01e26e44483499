/* What the command groups of `sluice` share: options that every command takes, exit codes, and how answers are shown.
 */
#ifndef CLI_CLI_H
#define CLI_CLI_H

#include <argp.h>
#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "api/sluice_version.h"
#include "core/base/memory/buf.h"
#include "protocol/text/duration.h"

#define CLI_RELEASE SLUICE_RELEASE

/* Scripts depend on these; every --help states them. */
enum cli_exit {
    CLI_OK = 0,
    CLI_ERROR = 1,
    CLI_USAGE = 2,
    CLI_NOT_FOUND = 3,   /* no such object, version, pool or lambda; also what retention has dropped */
    CLI_CONDITION = 4,   /* --if-match or --if-none-match did not hold */
    CLI_UNAVAILABLE = 5, /* no answer, no quorum, too busy, or the time ran out */
};

/* For commands that move large values: how long nothing may come. */
#define CLI_PATIENCE_MS 60000u

#define CLI_EXIT_DOC                                                                                                   \
    "\n"                                                                                                               \
    "Exit status: 0 success; 1 error; 2 invalid usage; 3 no such object or version; 4 condition failed; 5 the store "  \
    "is unreachable, has no quorum or is overloaded.\n"                                                                \
    "Environment: SLUICE_URL (default http://127.0.0.1:8080), SLUICE_TOKEN (a bearer token), SLUICE_CA (a file of CA " \
    "certificates to trust)."
#define CLI_TIME_DOC                                                                                                   \
    "TIME is a date and time with a zone (2026-11-23T02:40:00.5Z, \"2026-11-23 03:40+0100\"), Unix time with a unit "  \
    "(1795401600s, ms, us, ns; a whole number alone is nanoseconds), \"now\", or an age: -90s, -5m, -2h, -1d.\n"

/* What --clock says of itself, for those who read by the sensors' own time. */
#define CLI_CLOCK_DOC                                                                                                  \
    "With --clock event, TIME is an event time (object time): each object is read at the version with the highest "    \
    "event time up to TIME. The result is final once the pool's lateness has passed; see sluice pool set "             \
    "--lateness.\n"
#define CLI_AT_CLOCK_DOC "Clock of --at: commit (the default), event, or source (commit timestamp at a mirror's source)"
#define CLI_SOURCE_CLOCK_DOC                                                                                           \
    "With --clock source, each mirrored key is read as it was at its source. The read waits until the mirrors have "   \
    "passed TIME; without --at, it takes the latest instant that all have passed.\n"

/* Options that every command takes. It is the first member of the command's own structure. */
struct cli_common {
    const char *command; /* "sluice put", for messages */
    char url[512];       /* without a slash at its end */
    const char *token;   /* for a second store, instead of SLUICE_TOKEN; empty: none */
    bool json;
    bool timeout_implied; /* neither the user nor the command has chosen it */
    uint32_t timeout_ms;  /* before cli_parse: this command's default, or 0 */
    /* If set, it gets the messages of cli_complain instead of standard error. */
    void (*divert)(const char *message);
};
extern const struct argp_child cli_common_child[];
/* For cli_common.divert. */
void cli_ignore(const char *message);
/* Checks the value of --clock. */
const char *cli_clock(const struct argp_state *state, const char *text);
/* The same for a read at one instant, which can also use the source clock. */
const char *cli_at_clock(const struct argp_state *state, const char *text);
/* Says on standard error that an answer by the object clock is not closed. */
void cli_tell_open(const struct cli_common *common);

/* Names a descriptor with the real command line as a JSON list, which keeps passwords out of process lists. */
#define CLI_ARGUMENTS_VARIABLE "SLUICE_ARGUMENTS_FD"
/* Parses a command's line; --help and mistakes end the process. `input` begins with a struct cli_common. */
void cli_parse(const struct argp *argp, int argc, char **argv, void *input);
/* "sluice: WHAT" on standard error, with characters that could drive a terminal taken out. */
void cli_complain(const struct cli_common *common, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Ends the process: there is nothing that a CLI could do better without memory. */
void *cli_must(void *memory);
void cli_must_status(enum sluice_status status);

/* Reads an age such as -5m. */
bool cli_age(const char *text, uint64_t *out_ns);
/* A TIME argument as the server takes it, into `out`; a wrong one ends the process as a usage error. */
#define CLI_TIME_BYTES 32
void cli_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES]);
/* The same for the time of a read. Unless the command reads by the object clock, cli_parse refuses a wrong unit. */
void cli_read_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES]);
/* What commands use instead of cli_read_time and cli_time: before cli_parse returns, "now" and ages in `out` are moved
 * to cluster time. */
void cli_store_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES]);
void cli_event_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES]);
/* Now, by the clock of the store; 0: unknown. */
uint64_t cli_cluster_time(const struct cli_common *common);
/* Set by cli_store_time, and called by cli_parse. */
extern void (*cli_shift_times)(const struct cli_common *common);
/* A decimal number from `low` to `high`; a wrong one ends the process as a usage error. */
uint64_t cli_number(const struct argp_state *state, const char *name, const char *text, uint64_t low, uint64_t high);
/* The same for a duration, as a count of `unit_ns`, which is also the unit of a number alone. */
uint64_t cli_duration(const struct argp_state *state, const char *name, const char *text, uint64_t unit_ns,
                      uint64_t low, uint64_t high);
/* A duration such as 1.5h in the form that the API's documents take, 90m. Other text is returned as it is. */
const char *cli_duration_text(const char *text, char scratch[DURATION_TEXT_BYTES]);
/* The content type that a file's extension stands for. */
const char *cli_content_type(const char *path);

/* Percent-encodes: all but unreserved characters, and the slash where `slashes`. */
void cli_encode(struct bytes *out, const char *text, bool slashes);
/* Appends ?NAME=VALUE or &NAME=VALUE, encoded. A NULL value is left out. */
void cli_query(struct bytes *url, const char *name, const char *value);
/* The path of an object, without the one leading slash that keys may have. */
void cli_key_path(struct bytes *out, const char *prefix, const char *key);
/* The same for a prefix, which may be the root. That is %2F. */
void cli_prefix_path(struct bytes *out, const char *route, const char *prefix);
/* The bytes as a C string, borrowed. */
const char *cli_text(struct bytes *bytes);

/* --- Showing ---------------------------------------------------------------------------------------------------- */

/* One compact JSON document and a line feed. */
void cli_print_json(const json_t *json);
/* Text for people: control characters other than line feeds and tabs, and bytes that are not UTF-8, become `?`. */
void cli_print_text(FILE *file, const char *text, size_t size);
/* The same within one line, so that the text cannot forge a row: line ends and tabs become spaces. */
void cli_print_line(FILE *file, const char *text, size_t size);
/* fprintf through cli_print_text, for messages that contain text from users or servers. */
void cli_printf(FILE *file, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* A member as text, whether it came as a number or a string; "-" where there is none. `scratch` holds numbers. */
#define CLI_NUMBER_BYTES 24
const char *cli_member(const json_t *object, const char *name, char scratch[CLI_NUMBER_BYTES]);
/* 1536 is "1.5 KiB". */
void cli_size_text(uint64_t size, char out[CLI_NUMBER_BYTES]);
void cli_member_size(const json_t *object, const char *name, char out[CLI_NUMBER_BYTES]);

/* Rows of cells, shown in columns as wide as they need. The first row is the heading. */
struct cli_table {
    size_t columns;
    char **cells;
    size_t count, capacity;
};
void cli_table_cell(struct cli_table *self, const char *text);
/* Prints and empties it. */
void cli_table_print(struct cli_table *self);

/* Decodes base64 into `out`; false where it is none. */
bool cli_base64_decode(const char *text, struct bytes *out);
void cli_base64_encode(const void *data, size_t size, struct bytes *out);
/* The whole of a file, or of standard input for "-"; false after a complaint. A regular file over `limit` bytes is
 * refused unread. */
bool cli_read_up_to(const struct cli_common *common, const char *path, uint64_t limit, struct bytes *out);
/* The same with the limit of one request, 64 MiB. */
bool cli_read_file(const struct cli_common *common, const char *path, struct bytes *out);

/* The signature of a file with this hash that is uploaded as `name`, as its manifest has it; false after a complaint.
 */
bool cli_sign_lambda(const struct cli_common *common, const char *key_path, const char *name, const char *sha256,
                     struct bytes *out);

/* --- Commands, each in a file of its group ----------------------------------------------------------------------- */

int cli_put(int argc, char **argv);
int cli_patch(int argc, char **argv);
int cli_get(int argc, char **argv);
int cli_rm(int argc, char **argv);
int cli_ls(int argc, char **argv);
int cli_history(int argc, char **argv);
int cli_snapshot(int argc, char **argv);
int cli_watch(int argc, char **argv);
int cli_replay(int argc, char **argv);
int cli_backup(int argc, char **argv);
int cli_restore(int argc, char **argv);
int cli_pool(int argc, char **argv);
int cli_hold(int argc, char **argv);
int cli_token(int argc, char **argv);
int cli_lambda(int argc, char **argv);
int cli_lambda_new(int argc, char **argv);
int cli_lambda_key(int argc, char **argv);
int cli_lambda_canary(int argc, char **argv);
int cli_graph(int argc, char **argv);
int cli_cluster(int argc, char **argv);
int cli_cluster_recover(int argc, char **argv);
int cli_mount(int argc, char **argv); /* in cli/mount/ */
int cli_up(int argc, char **argv);

struct cli_command {
    const char *name, *summary;
    int (*run)(int argc, char **argv);
};
/* Runs the command that argv[1] names, of a list that ends with a NULL name; `about` introduces the list. argv[1]
 * becomes "PARENT NAME". */
int cli_dispatch(const char *parent, const char *about, const struct cli_command *commands, int argc, char **argv);

#endif
