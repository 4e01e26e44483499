/* A bundle: a zip archive that is uploaded as a lambda's file. docs/lambdas/bundles.md describes it.
 *
 * BUNDLE_LOCK is written by `sluice lambda put`:
 *     {"format": 1, "python": "3.11", "wheels": [{"name": "….whl", "sha256": "…", "size": 1234}, …]}
 * Without "wheels", the bundle's pyproject.toml declares no dependencies. */
#ifndef SLUICE_BUNDLE_H
#define SLUICE_BUNDLE_H

#include <stdbool.h>
#include <stddef.h>

#include "protocol/lambda/files/wheels.h"

#define BUNDLE_MANIFEST           "sluice.json"
#define BUNDLE_LOCK               "sluice.lock"
#define BUNDLE_LOCK_FORMAT        1
#define BUNDLE_WHEELS             "wheels"
#define BUNDLE_DOCUMENT_BYTES_MAX (256u << 10)
#define BUNDLE_NAME_BYTES         1024u
#define BUNDLE_FILES_MAX          20000u
#define BUNDLE_UNPACKED_BYTES_MAX (UINT64_C(1) << 30)
#define BUNDLE_ERROR_BYTES        2048u

struct json_t;
struct zip;

struct bundle {
    struct zip *zip;
    size_t skip;             /* the length of the folder name that all entries begin with; 0: there is none */
    struct json_t *manifest; /* validated; an empty object if there is none */
    struct json_t *lock;     /* NULL: there is none */
    struct wheel *wheels;    /* of the lock, whose strings they borrow; a zero one follows */
    size_t wheel_count;
    char entry[BUNDLE_NAME_BYTES];
    bool python;    /* else the entry is a shared object */
    bool libraries; /* it is, and there are other shared libraries */
};

/* The version of Python that this build runs lambdas with, such as "3.11". */
extern const char bundle_python[];

/* Does it begin like a zip archive? */
bool bundle_is(const void *data, size_t size);
/* Reads the archive's directory, manifest and lock, and finds its entry. `data` is borrowed until bundle_close. On
 * failure nothing is open. */
bool bundle_open(struct bundle *self, const void *data, size_t size, char error[BUNDLE_ERROR_BYTES]);
void bundle_close(struct bundle *self);
/* Does it have wheels, in its lock or among its files, or an environment? */
bool bundle_has_packages(const struct bundle *self);
/* Why a bundle cannot run in a node's own process; NULL: it can. */
const char *bundle_inprocess_error(bool python, bool libraries);
/* The lambda's name in an archive's manifest, on the heap. NULL: there is none, or these bytes are no valid bundle. */
char *bundle_name(const void *data, size_t size);

enum bundle_entry { BUNDLE_ENTRY_FILE, BUNDLE_ENTRY_IGNORED, BUNDLE_ENTRY_UNSAFE };
/* The path of an entry of any archive, with forward slashes, without its first `skip` bytes. That of a FILE stays
 * inside the folder that it is unpacked in. Folders and the metadata of macOS are IGNORED. */
enum bundle_entry bundle_entry_name(struct zip *zip, uint64_t index, size_t skip, char out[BUNDLE_NAME_BYTES]);

/* Parses and validates the text of BUNDLE_MANIFEST. A new reference, or NULL. */
struct json_t *bundle_manifest_parse(const char *text, size_t size, char error[BUNDLE_ERROR_BYTES]);
/* Is this member of BUNDLE_MANIFEST a default for the upload's manifest? */
bool bundle_is_upload_field(const char *name);
/* Formats a message and returns false. */
bool bundle_fail(char error[BUNDLE_ERROR_BYTES], const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
