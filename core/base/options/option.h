/* Options of the servers, declared once as the rows of a table. The table gives the command line, --help, the
 * configuration file and the environment variables. For the main thread, at startup. */
#ifndef BASE_OPTION_H
#define BASE_OPTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define OPTION_ERROR_BYTES 1024
#define OPTION_ALIASES_MAX 3
#define OPTION_LIST_MAX    126 /* two addresses for each possible node */
#define OPTION_NAME_BYTES  64

enum option_kind {
    OPTION_HEADING, /* not an option: `help` heads the following rows in --help */
    OPTION_SWITCH,  /* bool; yes or no, and yes without a value */
    OPTION_NUMBER,  /* uint32_t or uint64_t, from `low` to `high` */
    OPTION_SIZE,    /* the same with a unit such as M or GiB; a uint32_t saturates */
    OPTION_TEXT,    /* const char *, valid until the process exits */
    OPTION_PATH,    /* the same, for a file or directory */
    OPTION_LIST,    /* struct option_list; each use adds one item */
    OPTION_CUSTOM,  /* only `parse` */
};

struct option_list {
    const char *items[OPTION_LIST_MAX];
    size_t count;
};

struct option_row {
    const char *name;                        /* lower case, without the leading dashes */
    const char *aliases[OPTION_ALIASES_MAX]; /* former names, and the names that other programs use */
    const char *argument;                    /* in --help, such as "FILE"; a switch has none */
    const char *help;
    const char *variable; /* replaces the name in the environment, without the prefix */
    size_t offset, width; /* of the member of the settings; see OPTION_MEMBER */
    uint64_t low, high;
    uint64_t unit_ns; /* of an OPTION_NUMBER that is a duration, which then also takes text such as 2s */
    /* Replaces the parser of the kind. Returns false with a message in `error`, which the caller prefixes with the
     * option's name. `text` is valid until the process exits. */
    bool (*parse)(void *settings, const char *text, char error[OPTION_ERROR_BYTES]);
    enum option_kind kind;
    char letter;
    bool repeatable; /* uses add up; a variable first clears the member, if the row has one */
    bool per_node;   /* no two nodes can share the value */
};
#define OPTION_MEMBER(type, member) .offset = offsetof(type, member), .width = sizeof(((type *)0)->member)

/* A table ends with a row without `help`. Finds a row by its name or an alias; NULL if there is none. */
const struct option_row *option_find(const struct option_row *table, const char *name);
/* Parses `text` into the row's member of `settings`. On failure, `error` names the option and the value. */
bool option_set(const struct option_row *row, void *settings, const char *text, char error[OPTION_ERROR_BYTES]);

/* Receives the options of a command line or a file, in order. */
struct option_reader {
    const struct option_row *table;
    void *settings;
    /* NULL means option_set. */
    bool (*set)(const struct option_row *row, void *settings, const char *text, char error[OPTION_ERROR_BYTES]);
    /* Gets the name of each section of a file, which is borrowed. NULL ignores sections. */
    bool (*section)(void *settings, const char *name, char error[OPTION_ERROR_BYTES]);
    const char *variable_prefix; /* if set, --help ends with the names of the variables */
    bool any_word_is_yes;        /* in a switch's variable, unless the word means no */
    bool check_only;             /* result: --check-config was given */
    bool syntax_only;            /* result: as --check-config=syntax */
};

/* Reads the command line, and the file of each --config at its position. `doc` is argp's. --help and errors end the
 * process, the latter with argp_err_exit_status. */
void option_read_arguments(struct option_reader *self, const char *doc, int argc, char **argv);
/* Sets the options that have a nonempty variable: with the prefix "SLUICE_", --cache-bytes is SLUICE_CACHE_BYTES. */
bool option_read_environment(const struct option_reader *self, char error[OPTION_ERROR_BYTES]);
/* Reads an INI file; docs/reference/configuration.md gives its syntax. Logs warnings about ambiguous lines. */
bool option_read_file(const struct option_reader *self, const char *path, char error[OPTION_ERROR_BYTES]);
/* The same for `size` bytes in memory; `path` is for messages. */
bool option_read_ini(const struct option_reader *reader, const char *path, const char *text, size_t size,
                     char error[OPTION_ERROR_BYTES]);

/* --- For `parse` functions --------------------------------------------------------------------------------------- */

/* Writes "expected EXPECTED; got: TEXT" and returns false. */
bool option_refuse(const char *expected, const char *text, char error[OPTION_ERROR_BYTES]);
bool option_parse_number(const char *text, uint64_t low, uint64_t high, uint64_t *out, char error[OPTION_ERROR_BYTES]);
/* The same for a duration, as a count of `unit_ns`. */
bool option_parse_duration(const char *text, uint64_t unit_ns, uint64_t low, uint64_t high, uint64_t *out,
                           char error[OPTION_ERROR_BYTES]);
/* Accepts yes, true, on, 1 and no, false, off, 0, in any letter case. `error` may be NULL. */
bool option_parse_switch(const char *text, bool *out, char error[OPTION_ERROR_BYTES]);
/* Adds the items of a comma-separated list, without the blanks around them. */
bool option_parse_list(struct option_list *list, const char *text, char error[OPTION_ERROR_BYTES]);
/* Sets the log level of the process. */
bool option_parse_log_level(void *settings, const char *text, char error[OPTION_ERROR_BYTES]);
/* Sets the log format of the process. */
bool option_parse_log_format(void *settings, const char *text, char error[OPTION_ERROR_BYTES]);

#endif
