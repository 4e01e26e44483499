/* A call that concerns one lambda; shared by lambda.c, lambda_manifest.c and lambda_adopt.c. */
#ifndef CLIENT_LAMBDA_JOB_INTERNAL_H
#define CLIENT_LAMBDA_JOB_INTERNAL_H

#include <jansson.h>

#include "client/lambda/backfill/pinning__.h"
#include "client/lambda/copies__.h"
#include "client/lambda/lambda__.h"
#include "protocol/lambda/files/signature.h"

struct lambda_job {
    struct job job;
    struct change change;
    struct gather gather;
    struct ask check;
    struct copies copies;
    struct image image; /* the file, where it is there already */
    struct job *put;    /* the write of the object, while it is under way */
    struct job *notes;  /* what is parked is being read */
    struct timer again;
    char conflict[CLIENT_DETAIL_BYTES]; /* why the map refused a repeated upload */
    char *check_body; /* u32 size of the configuration, the configuration, the signature, the limits */
    json_t *config;   /* its text */
    json_t *watches;
    json_t *overrides;   /* of the manifest of `made_of`; NULL: none */
    json_t *patch;       /* of the settings in service; NULL: none */
    json_t *manifest;    /* with a bundle's defaults */
    json_t *inherited;   /* see lambda_inherit__.h */
    json_t *permissions; /* NULL: unrestricted */
    bool replaces;       /* its backfill does; `from_ns` and `to_ns` are then event times */
    bool implies_model;  /* its bundle makes its profile "model" */
    char *manifest_json; /* of an upload, until the newest map is known */
    struct lambda_options options;
    struct pinning pinning;
    uint64_t asked_ns;                                /* when the call began */
    uint64_t from_ns;                                 /* 0: no backfill */
    uint64_t to_ns;                                   /* 0: it does not run in the background */
    char identity[24];                                /* in decimal, from a backup; "": the map chooses it */
    char renamed_from[MAP_LAMBDA_NAME_BYTES_MAX + 1]; /* "": none */
    char placement[32];
    char isolation[32];                       /* "": that of the lambda in service, or else a sandbox */
    char order[32];                           /* of events; "": a canary's, as with the version in service */
    char signature[SIGNATURE_TEXT_BYTES + 1]; /* "": none */
    char *made_of;                            /* the lambda whose file it is; NULL: the file came with the call */
    char *reconfig; /* the configuration that it is given then; NULL: that lambda becomes what it was before */
    uint64_t made_of_version;
    bool beside;    /* its file is no longer where it was uploaded to */
    uint32_t share; /* as a canary, of the keys; 0: it is none */
    bool idle;      /* kept for graphs: it is loaded on trial, but neither initialised nor run */
    bool unnamed;   /* the map is not changed: the answer is the change */
    bool dry_run;   /* it ends after validation */
    bool unchecked; /* a dry run that ends before it */
    bool paused;    /* the new version is disabled, like the one that it patches */
    char *crashed;  /* how `version` has */
    struct sluice_value *file;
    struct sluice_value *former; /* of the version in service */
    size_t former_size;
    unsigned free_copy; /* see kept_files.h */
    size_t file_size;
    char sha256[65];
    uint64_t version;
    uint64_t settled_by_ns;
    uint64_t checked_ns; /* when validation began, and then how long it took */
    json_t *warning;     /* of the node that validated it; NULL: none */
    json_t *drops;       /* see lambda_backfill__drops */
};

#define LAMBDA_JOB__POLL_NS (50 * NS_PER_MS) /* between two looks at the nodes that a job waits for */

/* lambda.c. NULL: the call has been answered. */
struct lambda_job *lambda_job__create(struct sluice_client *client, const struct sluice_call *call, const char *name,
                                      sluice_done done, void *arg);
bool lambda_job__hash_file(struct lambda_job *self);
/* Asks the nodes for the status of the job's lambda, or of all if it has no name. Fails the job if it cannot. */
void lambda_job__gather_statuses(struct lambda_job *self, void (*done)(struct gather *gather));
/* Continues the upload of a job that has its file, its hash and its manifest. */
void lambda_job__validate(struct lambda_job *self);

/* Sends the change of the map that adds the job's replacing backfill to the version in service. */
void lambda_job__replace(struct job *job);

/* lambda_manifest.c. False: the call has been refused. */
bool lambda_job__take_manifest(struct lambda_job *self, const char *manifest_json);
bool lambda_job__take_range(struct lambda_job *self, const json_t *manifest);
const char *lambda_job__signed_as(const struct lambda_job *self);
bool lambda_job__has_limits(const struct lambda_job *self);

/* lambda_permissions.c. False: the call has been refused. */
bool lambda_job__take_permissions(struct lambda_job *self, const json_t *manifest);
/* False: the job has failed, and is gone. */
bool lambda_job__name_permitted(struct lambda_job *self);
bool lambda_job__watches_permitted(struct lambda_job *self);

/* lambda_adopt.c */
void lambda_job__roll_back(struct lambda_job *self);
/* The lambda that the upload replaces, which has its name or is renamed to it. NULL: it is new. */
const struct map_lambda *lambda_job__replaced(const struct lambda_job *self);

#endif
