/* The stored records of inputs and expectations; README.md has the layout. Any thread. */
#ifndef GATEWAY_SERVICE_INPUTS_RECORD_H
#define GATEWAY_SERVICE_INPUTS_RECORD_H

#include <jansson.h>

#include "api/sluice.h"
#include "core/base/text.h"
#include "gateway/text/emit.h"
#include "protocol/input.h"
#include "protocol/reservation.h"

#define INPUTS_PREFIX       "_sluice/inputs/"
#define EXPECTATION_PREFIX  INPUTS_PREFIX "expectation/" /* sorts before INPUT_PREFIX, so a listing has them first */
#define INPUT_PREFIX        INPUTS_PREFIX "input/"
#define HEARTBEAT_PREFIX    RESERVATION_PREFIX "heartbeat/"
#define INPUTS_CHANGE_KEY   RESERVATION_PREFIX "inputs"
#define INPUTS_PRESENCE_KEY RESERVATION_PREFIX "gateway"
#define INPUTS_FORMAT       1

#define INPUTS_SENSORS_MAX   40000U
#define INPUTS_HEARTBEAT_MAX 10000U /* all other inputs */
#define EXPECTATIONS_MAX     256U
#define EXPECTATION_KEYS_MAX 10000U
#define INPUT_FREQUENT_MS    20000U  /* up to this interval, a lost heartbeat is replaced within the tolerance */
#define INPUT_DURABLE_MS     300000U /* from this interval on, the record has the time of a recent heartbeat */
#define NOTICE_LABEL         "input-state"

enum input_kind { INPUT_SENSOR, INPUT_CAMERA, INPUT_BRIDGE, INPUT_BACKUP, INPUT_JOB, INPUT_KINDS };
enum input_state { INPUT_OK, INPUT_SILENT, INPUT_DISMISSED, INPUT_STATES };
extern const char *const input_kind_names[INPUT_KINDS];
extern const char *const input_state_names[INPUT_STATES];

struct input_status {
    enum input_kind kind;
    enum input_state state;
    uint64_t every_ms;
    uint64_t since_ns;     /* when it entered this state; rises with each change */
    uint64_t last_seen_ns; /* 0: unknown. While the input is ok, it may have been seen later. */
    bool unannounced;      /* it has fallen silent or ceased to be, and the notices of its state are not all written */
};

struct input_record {
    struct input_status status;
    uint64_t version; /* of the object; 0: it is not stored */
    char name[KEY_BYTES_MAX + 1];
    char error[INPUT_ERROR_BYTES_MAX + 1];
};

/* The latest heartbeat of an input, or the latest version of a sensor's key. */
struct input_activity {
    uint64_t written_ns; /* 0: there is none */
    uint64_t seen_ns;    /* of the last sign of life, which an error is not; 0: unknown */
    char error[INPUT_ERROR_BYTES_MAX + 1];
};

/* INPUT_KINDS: there is no such kind. */
enum input_kind input_kind_find(const char *name);
void input_enter(struct input_status *self, enum input_state state, uint64_t now_ns);
/* False: the object is not a record of this format. */
bool input_decode(const struct sluice_object *object, struct input_record *out);
void input_decode_heartbeat(const struct sluice_object *object, struct input_activity *out);
/* {"prefix", "every_ms", "notify"}, as the API shows it; the last two are optional. NULL: it is not one. */
json_t *expectation_decode(const struct sluice_object *object);
void expectation_emit(struct emit *out, const json_t *expectation);
/* The members of an input as the API shows it, without braces. `error` may be NULL. */
void input_emit(struct emit *out, const char *name, const struct input_status *status, const char *error);

#define INPUTS_KEY_BYTES 128
/* The key of `name` below one of the prefixes above. Returns `out`. */
const char *inputs_key(const char *prefix, const char *name, char out[INPUTS_KEY_BYTES]);

/* Calls to the store. Each calls `done` once. */
struct inputs_caller {
    struct sluice_client *client;
    uint32_t timeout_ms; /* 0: the default */
    void *arg;           /* of `done` */
};
/* Whether the volatile pool exists. Until then, there are no records. */
bool inputs_have_pool(const struct sluice_client *client);
/* Does the answer of a get say that there is no such object? */
bool inputs_absent(const struct sluice_answer *answer);
void inputs_get(const struct inputs_caller *caller, const char *key, bool head, sluice_done done);
/* Sets the size of the key. */
void inputs_write(const struct inputs_caller *caller, struct sluice_operation operation, sluice_done done);
/* Takes the document; NULL stands for a failed allocation. */
void inputs_put_json(const struct inputs_caller *caller, struct sluice_operation operation, json_t *document,
                     sluice_done done);
/* CONDITION_FAILED: the stored record no longer has the version of this one. */
void input_save(const struct inputs_caller *caller, const struct input_record *record, sluice_done done);

#endif
