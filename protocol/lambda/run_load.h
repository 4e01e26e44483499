/* What nodes tell each other about their load when one runs a lambda for another (WIRE_LAMBDA_RUN).
 *
 * A request with WIRE_LAMBDA_RUN_TERMS ends with a wire_run_terms. If the callee's runtime responds with OK or BUSY,
 * the response then ends with a wire_run_report. */
#ifndef PROTOCOL_RUN_LOAD_H
#define PROTOCOL_RUN_LOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* From this cluster level on, the map lets lambdas have the placement "auto". */
#define RUN_LOAD_LEVEL 6U
/* In wire_lambda_run.reserved. */
#define WIRE_LAMBDA_RUN_TERMS 4U

#define RUN_LOAD_UNIT    256U
#define RUN_REPORT_MAGIC 0xff4c0001U /* no error message ends like this */

/* Of one lambda on one node. */
struct wire_run_load {
    uint32_t slots;  /* how many runs can be in progress */
    uint32_t runs;   /* in progress, or waiting for this node */
    uint32_t mean;   /* of `runs` over the last half second, times RUN_LOAD_UNIT */
    uint32_t run_us; /* the recent duration of a run; 0: unknown */
};

enum {
    RUN_TERMS_MOVE = 1,       /* the key lives on the alternative node, and leaves it only for a clear gain */
    RUN_TERMS_ARRIVES = 2,    /* the key's previous run was on another node, or the caller does not know where */
    RUN_TERMS_SOURCE = 4,     /* the bits from RUN_TERMS_PLACE_SHIFT on are valid */
    RUN_TERMS_JOIN = 8,       /* `join` is there */
    RUN_TERMS_OVERTAKEN = 16, /* an earlier leader has committed the run of a later event */
};
/* The place of the event's background backfill, counted from 1 at the end of the version's list. 0: it is in none. */
#define RUN_TERMS_PLACE_SHIFT 8U

/* The bounds of a join's cut, which otherwise follows from the lateness. 0: none. */
struct wire_run_join {
    uint64_t at_least;
    uint64_t final_at; /* the sources had passed the event time by then */
};

struct wire_run_terms {
    struct wire_run_join join;        /* a request has it only with RUN_TERMS_JOIN */
    struct wire_run_load alternative; /* where the event goes if the callee refuses; no slots: nowhere */
    uint32_t best_us, floor_us;       /* as in struct balance_key */
    uint32_t waited_us;               /* the callee serves the event that has waited longest */
    uint32_t backlog;                 /* further events that the caller holds for the callee */
    uint32_t caller;                  /* its node ID */
    uint32_t flags;
};
_Static_assert(sizeof(struct wire_run_terms) == 56, "frozen layout");

struct wire_run_report {
    struct wire_run_load load; /* its `runs` are without the caller's */
    uint32_t ahead;            /* `load.runs` when the request arrived */
    uint32_t took_us;          /* of this run */
    uint32_t returned;         /* 1: with BUSY, the event was admitted, but its turn has not come in time */
    uint32_t magic;
};
_Static_assert(sizeof(struct wire_run_report) == 32, "frozen layout");

/* Of terms with these bounds, in a request. */
size_t run_terms_size(const struct wire_run_join *join);
/* Fills the last bytes of a request, and sets its flag. */
void run_terms_write(const struct wire_run_terms *terms, uint8_t *request, size_t size);
/* Takes the terms off the end of a request. False: they are missing or malformed. */
bool run_terms_take(const void *request, size_t *size, struct wire_run_terms *out);
/* Takes the report off the end of a response. False: there is none, and `out` is all zero. */
bool run_report_take(const void *response, size_t *size, struct wire_run_report *out);

#endif
