/* What the files of the adapter share. All of it is under Python's global lock, unless said otherwise. */
#ifndef LAMBDAS_PYTHON_INTERNAL_H
#define LAMBDAS_PYTHON_INTERNAL_H

#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <stdbool.h>

#include "api/sluice_lambda.h"

/* One upload. */
struct lambda {
    const struct sluice_host *host;
    const char *config;
    PyObject *module;
    PyObject *log; /* a capsule whose context is `host` until the lambda is unloaded; threads may keep it longer */
    struct watch *watches;
    PyObject *apply, *diff; /* of a delta codec; NULL: it is none, or has no diff */
    int refused;            /* what the store said to a watch or a codec; it has given its own words then */
};

struct watch {
    struct watch *next;
    struct lambda *lambda;
    PyObject *function;
};

/* Calls a function of the prelude's with one or both; a new reference, or NULL with an exception set. */
PyObject *python_prelude_call(const char *function, PyObject *first, PyObject *second);

/* --- values.c: the bytes that Python sees ------------------------------------------------------------------------- */

#define PYTHON_SHARED_BYTES_MIN 65536U /* the store shares no smaller value, and copies it at a put */

/* Native libraries ignore that a buffer is read-only, so Python never sees the store's own bytes. */
struct copy {
    void *bytes; /* NULL: there is none */
    void *pin;   /* NULL: `bytes` is from malloc */
    void (*unpin)(void *pin);
};
/* Takes over `pin`, the value's or NULL. `context` is NULL for a loader. False with an exception set. */
bool python_copy_init(struct copy *self, const struct sluice_host *host, struct sluice_context *context, void *pin,
                      const void *stored, uint64_t size);
void python_copy_deinit(struct copy *self);

/* An object's copy of its value. It lasts from the first view until the run is over and the last view is gone. */
struct value {
    struct copy copy;
    size_t views;
    struct value *next, **link; /* in its run's list; `link` is NULL outside */
};

/* The values that one run was given. While a view of one of them exists, the others stay readable beyond the run, if
 * the store can keep them. */
struct memory {
    size_t refs;  /* of the run and of objects */
    size_t views; /* of all its values */
    bool over;
    bool relative_clock; /* the run has met an event time below CALENDAR_MIN_NS */
    const struct sluice_host *host;
    unsigned long thread;                          /* of the run */
    struct sluice_context *context;                /* until then */
    struct value *copied;                          /* until then */
    void *kept;                                    /* since the first view */
    void *(*keep)(struct sluice_context *context); /* NULL: the store can't keep it */
    void (*let_go)(void *kept);
};
/* NULL with an exception set. */
struct memory *memory_create(const struct sluice_host *host, struct sluice_context *context);
void memory_unref(struct memory *self);
/* The run is over. */
void memory_end(struct memory *self);

/* Begins a view of the object's value, and returns its bytes. NULL with an exception set. */
void *python_value_view(struct value *self, struct memory *memory, const struct sluice_lambda_object *object);
void python_value_unview(struct value *self, struct memory *memory);
void python_value_deinit(struct value *self);
/* A copy as bytes, and a memoryview of one. NULL with an exception set. */
PyObject *python_bytes_create(const void *bytes, uint64_t size);
PyObject *python_view_create(const void *bytes, uint64_t size);

/* --- objects.c: Object and Context ----------------------------------------------------------------------------------
 */

struct context {
    PyObject_HEAD const struct sluice_host *host;
    struct sluice_context *raw; /* NULL: the run is over */
    const struct sluice_event *event;
    uint64_t cut_ns; /* the timestamp of the handler's last event */
    struct memory *memory;
    unsigned long thread;
};

/* The source of a module of the package `sluice`, or None. */
PyObject *python_package_source(PyObject *module, PyObject *name_object);
/* Context._cut_ns. */
PyObject *python_cut(PyObject *context, PyObject *none);

/* False with an exception set: the run is over, or this is another thread. */
bool python_usable(const struct context *self);
/* Sets the exception for a result of the store's, and returns NULL. */
PyObject *python_refuse(int result, const char *call, const char *key);
#define WITH_NAMES(function) ((PyCFunction)(void (*)(void))(function)), METH_VARARGS | METH_KEYWORDS

extern PyTypeObject python_object_type, python_context_type;
/* Fill in what a static type can't have. */
bool python_types_ready(void);
/* NULL with an exception set. */
PyObject *python_object_create(const struct sluice_lambda_object *object, uint32_t attempt, struct memory *memory);
/* An object that frees `block`, which holds its value, when it is freed. On failure the block stays the caller's. */
PyObject *python_object_own(const struct sluice_lambda_object *object, const char *labels, PyObject *final, void *block,
                            struct memory *memory);
PyObject *python_event_create(const struct sluice_event *event, struct memory *memory);
PyObject *python_context_create(const struct sluice_host *host, struct sluice_context *context, struct memory *memory);
/* No call is made through it any more. */
void python_context_end(PyObject *context);

/* --- buffers.c ---------------------------------------------------------------------------------------------------- */

extern PyTypeObject python_pinned_type;
/* A memoryview that takes over the copy, also on failure. */
PyObject *python_pinned_view(struct copy copy, uint64_t size, bool writable);
PyObject *python_buffer(PyObject *context, PyObject *size);

/* --- conversions.c ------------------------------------------------------------------------------------------------ */

/* The argument `at`, and a write's `event_time`, as nanoseconds; None is 0. False with an exception set. */
bool python_read_time(PyObject *context, PyObject *given, uint64_t *out);
bool python_write_time(PyObject *context, const char *key, PyObject *given, uint64_t *out);
/* Replaces the value by text or a buffer, and its content type (NULL: none) by the one to store. Returns a new
 * reference that keeps both alive, or NULL with an exception set. `call` is as in _conversions.py. */
PyObject *python_encode(PyObject *context, const char *call, PyObject **value, const char **content_type);
void python_note_event_time(struct memory *memory, uint64_t time);
/* Context._event_times(): the event's commit timestamp and event time, and memory.relative_clock. */
PyObject *python_event_times(PyObject *context, PyObject *none);
/* Context._is_outdated(): whether the lambda was uploaded before 0.6.0. */
PyObject *python_is_outdated(PyObject *context, PyObject *none);

/* --- writes.c, state.c: methods of Context -------------------------------------------------------------------------
 */

/* `name=value` lines as a dict, and back as bytes. NULL: an exception is set. */
PyObject *python_labels_create(const char *text);
PyObject *python_labels_text(PyObject *labels);
PyObject *python_put(PyObject *context, PyObject *arguments, PyObject *names);
PyObject *python_patch(PyObject *context, PyObject *arguments, PyObject *names);
PyObject *python_remove(PyObject *context, PyObject *arguments, PyObject *names);
PyObject *python_trigger(PyObject *context, PyObject *arguments, PyObject *names);
extern PyTypeObject python_state_type;
PyObject *python_state_create(PyObject *context, void *closure);
/* The bytes of a text, or of anything with a buffer, in C order: bytes, memoryview, a NumPy array. False with an
 * exception set, also for an array that its bytes would not represent. */
bool python_bytes_borrow(PyObject *value, Py_buffer *view);

/* --- queries.c ------------------------------------------------------------------------------------------------------
 */

/* Context._page(position, call, kind, flags, key, time, tolerance, from, to, limit[, step, origin, member]): the
 * objects, and the next position. An empty position is the beginning and the end. */
PyObject *python_last_read_final(PyObject *context, PyObject *unused);
PyObject *python_query_page(PyObject *context, PyObject *arguments);

/* --- timers.c -------------------------------------------------------------------------------------------------------
 */

/* Registers what a tuple from timers.py describes. The store's result, or 0 with an exception set. */
int python_timed_register(const struct sluice_host *host, PyObject *what, sluice_callback callback, void *closure);
/* Context._timer_change(cancels, name, key, time, relative) */
PyObject *python_timer_change(PyObject *context, PyObject *arguments);
/* Context._timed_details(): the window's start and end, and the fan-in's inputs. */
PyObject *python_timed_details(PyObject *context, PyObject *unused);

/* --- resources.c -------------------------------------------------------------------------------------------------- */

extern PyTypeObject python_resource_type;

/* --- deadline.c: runs that take too long --------------------------------------------------------------------------
 */

/* On the stack of the thread that runs it. */
struct python_run {
    struct python_run *next, *previous;
    unsigned long thread;
    struct python_run *outer; /* of the same thread: the handler's, while a loader runs */
    const struct sluice_host *host;
    struct sluice_context *context; /* NULL: it is a loader's */
    uint64_t until_ns;
    uint64_t import_ns; /* up to which the deadline has been moved for the imports in progress */
    uint32_t imports;
    bool paused;
    bool late;
};
/* What is raised in a run at its deadline; no subclass of Exception, so that it isn't caught by accident. */
extern PyObject *python_deadline;
bool python_deadlines_start(void);
uint64_t python_now_ns(void);                                        /* monotonic */
void python_run_begin(struct python_run *self, uint64_t timeout_ns); /* 0: no deadline */
void python_run_end(struct python_run *self);
struct python_run *python_run_own(void); /* the calling thread's, or NULL */
/* Between the two, the calling thread's run may load a resource or a large value, which does not count toward its
 * deadline. */
void python_run_pause(void);
void python_run_resume(uint64_t load_ns);
/* Moves the deadline of the calling thread's run, if the store grants that. */
bool python_run_extend(const struct sluice_host *host, struct sluice_context *context, uint64_t duration_ns);
/* _time_left(): the seconds until the deadline of the calling thread's run. */
PyObject *python_time_left(PyObject *module, PyObject *unused);
/* imports.c: from now on, imports move their run's deadline. False with an exception set. */
bool python_imports_observe(void);

#endif
