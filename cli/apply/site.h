/* The entries of a site file, and what applying them would change. Functions that return an int give an exit code, and
 * have reported a failure. */
#ifndef CLI_APPLY_SITE_H
#define CLI_APPLY_SITE_H

#include "cli/apply/document.h"
#include "cli/common/http.h"

struct site;

struct site_entry {
    const struct site_section *section;
    char *name;
    size_t line;          /* 0: it is a leftover */
    json_t *fields;       /* from the file */
    json_t *current;      /* in the store; NULL: it is new */
    json_t *status;       /* of a lambda, or of the one that it replaces; NULL: it is new */
    json_t *wanted;       /* in the same form, with the defaults */
    json_t *changes;      /* a list of texts for people */
    json_t *preview;      /* its value in POST /v1/preview; NULL: it has none */
    json_t *deletes;      /* a text that says what its shorter retention deletes; NULL: it has none */
    json_t *loss;         /* a text that says how much existing data its change deletes; NULL: none */
    bool lacks_wheels;    /* --diff has not stored them, so no node can load this lambda */
    struct bytes content; /* a lambda's file, or an object's value */
    json_t *written;      /* the file's version of an object, or backfill of a lambda; NULL: none is known */
    json_t *digest;       /* of an object as the file declares it; or NULL */
    struct {
        uint64_t version, epoch;
    } replaced;               /* of an object: the version that the plan may overwrite; 0: it is new */
    struct site_trial *trial; /* of a changed object that a running lambda declares; see trials.h */
    json_int_t uploaded;      /* the version that this run has given a lambda, or 1 for a graph; 0: none */
    const char *renamed_from; /* of a lambda: the one in the store that it replaces, or NULL */
    const char *stays;        /* of a leftover: why --prune does not remove it, or NULL */
    bool disables;            /* a leftover that still runs: this run disables it */
    bool disabled;            /* and has done so */
    bool failed;              /* its error was reported, and later steps skip it */
    bool done;                /* this run has made its change */
};

/* Each step runs for all entries before the next begins, and only `apply` changes the store. Any may be NULL. */
struct site_section {
    const char *name, *kind;
    bool is_path;                                                /* its names are keys or prefixes */
    bool has_file;                                               /* a text alone stands for {file: TEXT} */
    int (*read)(struct site *site, struct site_entry *entry);    /* without the store */
    int (*inspect)(struct site *site, struct site_entry *entry); /* quick requests, which a preview follows */
    int (*plan)(struct site *site, struct site_entry *entry);    /* sets `changes`; another preview follows */
    int (*apply)(struct site *site, struct site_entry *entry);
};
extern const struct site_section site_quotas, site_pools, site_objects, site_lambdas, site_graphs, site_mirrors,
    site_expectations, site_alerts;
/* Each can depend on the earlier ones. */
#define SITE_SECTION_COUNT 8
extern const struct site_section *const site_sections[SITE_SECTION_COUNT];

struct site {
    struct cli_common common;
    const char *path;
    bool diff, yes, prune;
    bool failed;     /* the file has an error, so this run will change nothing */
    bool defers;     /* models wait to be stored until the lambdas and graphs have been */
    bool supervised; /* by `sluice run`, which starts the services */
    struct document document;
    struct site_entry *entries; /* in the order in which they are applied */
    size_t count;
    struct site_entry *leftovers; /* see leftovers.h. Their `current` is NULL if they no longer exist */
    size_t leftover_count;
    json_t *record, *identity; /* see record.h */
    json_t *services;          /* the cameras, bridges and backups, as cli/site/service.h describes them */
    json_t *pools;             /* of the store, as a list */
    json_t *private_files;     /* the paths of the site file, its variables and its secrets, which no bundle gets */
};

/* --- site.c --- */

/* Reports all errors that it finds. The other entries are there afterwards, unless document.sections is NULL. */
int site_read(struct site *self);
void site_deinit(struct site *self);
struct site_entry *site_find(const struct site *self, const struct site_section *section, const char *name);
/* Resolves a path from the site file's folder. The caller frees it. */
char *site_path(const struct site *self, const char *path);
/* A member as a text; NULL: it is absent, or of another type. */
const char *site_text(const json_t *object, const char *name);
/* `names` are separated by ", ". These refuse each member that is not among them, that is, or that is not a text. */
int site_allow(const json_t *object, const char *names);
int site_forbid(const json_t *object, const char *names);
int site_expect_texts(const json_t *object, const char *names);
/* Warns if a key or a prefix looks like a pattern. */
void site_warn_of_pattern(const json_t *parent, const char *name, const char *path);
/* Rewrites the durations and sizes among the members as the REST API takes them. */
int site_convert_units(json_t *object);

/* --- request.c --- */

/* A request to /v1/COLLECTION/NAME. `body` and `out` may be NULL. A GET of what does not exist gives NULL. */
int site_request(const struct site *self, const char *method, const char *collection, const char *name,
                 const json_t *body, json_t **out);
/* Puts the entry's fields as they are. */
int site_put(struct site *self, struct site_entry *entry);
/* Sends "enable" or "disable" to a lambda, or to the stages that `document` gives a graph. */
int site_switch(const struct site *self, const struct site_entry *entry, const json_t *document, const char *action);
int site_delete(const struct site *self, const struct site_entry *entry);
/* Lets the store judge the first `count` entries together, and sets `wanted` of the pools. Marks the entries that it
 * refuses as failed, and returns an error only if there was no verdict. */
int site_preview(struct site *self, size_t count);

/* --- objects.c --- */

/* Sets `current` to the tag of its version, and `stays`. */
int site_inspect_leftover_object(struct site *site, struct site_entry *entry);
/* Sends the whole value to the upload of its trial. */
int site_upload_object(struct site *site, struct site_entry *entry);

/* --- lambdas.c --- */

bool site_runs_in_graph(const struct site *site, const char *name);
/* Validates a lambda of the file or of the store with other settings. `out` gets the response of the dry run. */
int site_check_lambda(struct site *self, const char *name, json_t *settings, json_t **out);
/* After the response to an upload or to a graph: waits for the nodes to load the code, and fails if one cannot. */
int site_await_loaded(const struct site *self, const struct site_entry *entry, json_t *response);

/* --- pins.c --- */

/* Fails unless each pin of the manifest will exist once the file's objects are stored. */
int site_check_pins(struct site *self, const json_t *manifest, const json_t *permissions);

/* --- report.c --- */

/* From now on, messages are about this entry, which may be NULL. `place` is a part of it, such as vertices[2], or "".
 */
void site_focus(struct site *self, const struct site_entry *entry, const char *place);
/* Reports an error at the line of a member, or of the entry if `parent` is NULL. Returns CLI_ERROR. */
int site_error(const json_t *parent, const char *name, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Prints the errors and warnings of the YAML file that was read last. */
void site_report_document(struct site *self, const char *path);
void site_change(struct site_entry *entry, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Adds a change for each member that differs. `path` is put before their names. */
void site_compare(struct site_entry *entry, const char *path, json_t *current, json_t *wanted);
bool site_changes(const struct site_entry *entry);
void site_show(const struct site *self, const struct site_entry *entry, const char *action);
bool site_is_duration(const char *name);

#endif
