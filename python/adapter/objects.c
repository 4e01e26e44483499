/* What a function is given: objects, and the context of its run. */
#include "python/adapter/python__.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <structmember.h>

/* --- Object ---------------------------------------------------------------------------------------------------------
 */

struct object {
    PyObject_HEAD struct memory *memory;
    PyObject *key, *content_type;
    struct sluice_lambda_object raw; /* its texts are gone with the run */
    void *block;                     /* of a query: holds the value, whatever becomes of the run */
    struct value value;              /* without a block */
    uint32_t attempt;
    unsigned long long origin_time_ns, origin_object_time_ns, hops;
    PyObject *traceparent, *run_traceparent; /* NULL: none */
    PyObject *final;                         /* NULL unless it was read by event time */
    bool is_event;
    char arrived;
    char id[SLUICE_EVENT_ID_BYTES]; /* of an event */
    PyObject *labels;               /* NULL: an event without labels, or a read that did not ask for them */
};

PyObject *python_object_create(const struct sluice_lambda_object *object, uint32_t attempt, struct memory *memory)
{
    struct object *self = PyObject_New(struct object, &python_object_type);
    if (self == NULL)
        return NULL;
    self->memory = memory;
    memory->refs++;
    self->raw = *object;
    python_note_event_time(memory, object->object_time_ns);
    self->block = NULL;
    self->value = (struct value){0};
    self->attempt = attempt;
    self->origin_time_ns = self->origin_object_time_ns = self->hops = 0;
    self->traceparent = self->run_traceparent = self->labels = self->final = NULL;
    self->is_event = false;
    self->arrived = 0;
    self->key = PyUnicode_FromString(object->key);
    self->content_type =
        PyUnicode_DecodeUTF8(object->content_type, (Py_ssize_t)strlen(object->content_type), "replace");
    if (self->key != NULL && self->content_type != NULL)
        return (PyObject *)self;
    Py_DECREF(self);
    return NULL;
}

PyObject *python_object_own(const struct sluice_lambda_object *object, const char *labels, PyObject *final, void *block,
                            struct memory *memory)
{
    PyObject *self = python_object_create(object, 0, memory);
    if (self != NULL && labels != NULL && (((struct object *)self)->labels = python_labels_create(labels)) == NULL)
        Py_CLEAR(self);
    if (self != NULL) {
        ((struct object *)self)->block = block;
        ((struct object *)self)->final = Py_XNewRef(final);
    }
    return self;
}

PyObject *python_event_create(const struct sluice_event *event, struct memory *memory)
{
    PyObject *object = python_object_create(&event->object, event->attempt, memory);
    struct object *self = (struct object *)object;
    if (object != NULL) {
        self->origin_time_ns = event->origin_time_ns;
        self->origin_object_time_ns = event->origin_object_time_ns;
        self->hops = event->hops;
        python_note_event_time(memory, event->origin_object_time_ns);
        self->is_event = true;
        self->arrived = event->arrived != 0;
        sluice_event_id(event, self->id);
    }
    if (object != NULL && event->labels != NULL && event->labels[0] != '\0' &&
        (self->labels = python_labels_create(event->labels)) == NULL)
        Py_CLEAR(object);
    if (object == NULL || event->traceparent == NULL)
        return object;
    self->traceparent = PyUnicode_FromString(event->traceparent);
    self->run_traceparent = PyUnicode_FromString(event->run_traceparent);
    if (self->traceparent != NULL && self->run_traceparent != NULL)
        return object;
    Py_DECREF(object);
    return NULL;
}

static void object_free(PyObject *object)
{
    struct object *self = (struct object *)object;
    Py_XDECREF(self->key);
    Py_XDECREF(self->content_type);
    Py_XDECREF(self->traceparent);
    Py_XDECREF(self->run_traceparent);
    Py_XDECREF(self->labels);
    Py_XDECREF(self->final);
    free(self->block);
    python_value_deinit(&self->value);
    memory_unref(self->memory);
    PyObject_Free(self);
}

static int object_view(PyObject *object, Py_buffer *view, int flags)
{
    struct object *self = (struct object *)object;
    view->obj = NULL;
    if (self->raw.value == NULL && self->raw.size > 0) {
        PyErr_Format(PyExc_BufferError, "%U was listed without its value: get it", self->key);
        return -1;
    }
    if (self->block != NULL) {
        void *own = self->raw.value == NULL ? self->block : (void *)(uintptr_t)self->raw.value;
        return PyBuffer_FillInfo(view, object, own, (Py_ssize_t)self->raw.size, 1, flags);
    }
    void *bytes = python_value_view(&self->value, self->memory, &self->raw);
    if (bytes == NULL)
        return -1;
    if (PyBuffer_FillInfo(view, object, bytes, (Py_ssize_t)self->raw.size, 1, flags) == 0)
        return 0;
    python_value_unview(&self->value, self->memory);
    return -1;
}

static void object_unview(PyObject *object, Py_buffer *view)
{
    struct object *self = (struct object *)object;
    (void)view;
    if (self->block == NULL)
        python_value_unview(&self->value, self->memory);
}

static PyObject *object_value(PyObject *object, void *closure)
{
    const struct object *self = (const struct object *)object;
    (void)closure;
    if (self->raw.deleted != 0 || (self->raw.value == NULL && self->raw.size > 0))
        Py_RETURN_NONE;
    return PyMemoryView_FromObject(object);
}

static PyObject *object_deleted(PyObject *object, void *closure)
{
    (void)closure;
    return PyBool_FromLong(((const struct object *)object)->raw.deleted != 0);
}

static PyObject *object_labels(PyObject *object, void *closure)
{
    const struct object *self = (const struct object *)object;
    (void)closure;
    if (!self->is_event && self->labels == NULL)
        Py_RETURN_NONE;
    return self->labels != NULL ? PyDict_Copy(self->labels) : PyDict_New();
}

static PyObject *object_id(PyObject *object, void *closure)
{
    const struct object *self = (const struct object *)object;
    (void)closure;
    return self->is_event ? PyUnicode_FromString(self->id) : Py_NewRef(Py_None);
}

static PyObject *object_datetime(PyObject *object, void *attribute)
{
    PyObject *name = PyUnicode_FromString(attribute);
    PyObject *time = name == NULL ? NULL : python_prelude_call("_datetime", object, name);
    Py_XDECREF(name);
    return time;
}

static PyObject *object_repr(PyObject *object)
{
    const struct object *self = (const struct object *)object;
    return PyUnicode_FromFormat("<%U version %llu%s>", self->key, (unsigned long long)self->raw.version,
                                self->raw.deleted != 0 ? ", deleted" : "");
}

static PyObject *object_holds(PyObject *object, PyObject *kind)
{
    return python_prelude_call("_holds", object, kind);
}

static PyObject *object_decode(PyObject *object, PyObject *arguments)
{
    PyObject *kind = Py_None;
    return PyArg_UnpackTuple(arguments, "decode", 0, 1, &kind) ? python_prelude_call("_decode", object, kind) : NULL;
}

static PyMethodDef object_methods[] = {
    {"holds", object_holds, METH_O, "holds(Class): is its Content-Type that of the codec?"},
    {"decode", object_decode, METH_VARARGS,
     "decode(Class=None): the value as a codec's, a dataclass, or by its content type."},
    {0},
};
#define RAW(field) ((Py_ssize_t)(offsetof(struct object, raw) + offsetof(struct sluice_lambda_object, field)))
static PyMemberDef object_members[] = {
    {"key", T_OBJECT_EX, offsetof(struct object, key), READONLY, NULL},
    {"content_type", T_OBJECT_EX, offsetof(struct object, content_type), READONLY, NULL},
    {"size", T_ULONGLONG, RAW(size), READONLY, NULL},
    {"version", T_ULONGLONG, RAW(version), READONLY, NULL},
    {"revision", T_ULONGLONG, RAW(revision), READONLY, NULL},
    {"time_ns", T_ULONGLONG, RAW(time_ns), READONLY, "platform time, nanoseconds since 1970"},
    {"object_time_ns", T_ULONGLONG, RAW(object_time_ns), READONLY, "the sensor's own time"},
    {"shard", T_UINT, RAW(shard), READONLY, NULL},
    {"arrived", T_BOOL, offsetof(struct object, arrived), READONLY,
     "of an event: this process may have missed the previous run of its key"},
    {"attempt", T_UINT, offsetof(struct object, attempt), READONLY, "of an event: 1, and more after a failure"},
    {"origin_time_ns", T_ULONGLONG, offsetof(struct object, origin_time_ns), READONLY,
     "of an event: the timestamp of the write that started its pipeline"},
    {"origin_object_time_ns", T_ULONGLONG, offsetof(struct object, origin_object_time_ns), READONLY,
     "of an event: the event time of that write"},
    {"hops", T_ULONGLONG, offsetof(struct object, hops), READONLY, "of an event: lambda runs since that write"},
    {"final", T_OBJECT, offsetof(struct object, final), READONLY,
     "of a read by event time: whether no later write can change its result; otherwise None"},
    {"traceparent", T_OBJECT, offsetof(struct object, traceparent), READONLY,
     "of an event: its trace context, or None"},
    {"run_traceparent", T_OBJECT, offsetof(struct object, run_traceparent), READONLY,
     "of an event: what this run writes carries it; for calls to the outside"},
    {0},
};
static PyGetSetDef object_getters[] = {
    {"value", object_value, NULL, "the bytes, as a memoryview; None if it is deleted, or was only listed", NULL},
    {"time", object_datetime, NULL, "the commit timestamp, as a datetime", (char[]){"time_ns"}},
    {"event_time", object_datetime, NULL, "the event time, as a datetime", (char[]){"object_time_ns"}},
    {"deleted", object_deleted, NULL, NULL, NULL},
    {"id", object_id, NULL, "of an event: the same in each of its runs; None for an object that was read", NULL},
    {"labels", object_labels, NULL, "a dict; None for an object that was read without labels=True", NULL},
    {0},
};
static PyBufferProcs object_buffer = {object_view, object_unview};
PyTypeObject python_object_type = {
    PyVarObject_HEAD_INIT(NULL, 0).tp_name = "sluice_lambda.Object",
    .tp_basicsize = sizeof(struct object),
    .tp_dealloc = object_free,
    .tp_repr = object_repr,
    .tp_as_buffer = &object_buffer,
    .tp_flags = Py_TPFLAGS_DEFAULT,
    .tp_doc = "One version of an object.",
    .tp_methods = object_methods,
    .tp_members = object_members,
    .tp_getset = object_getters,
};

/* --- Context --------------------------------------------------------------------------------------------------------
 */

PyObject *python_context_create(const struct sluice_host *host, struct sluice_context *context, struct memory *memory)
{
    struct context *self = PyObject_New(struct context, &python_context_type);
    if (self == NULL)
        return NULL;
    self->host = host;
    self->raw = context;
    self->memory = memory;
    self->thread = PyThread_get_thread_ident();
    return (PyObject *)self;
}

void python_context_end(PyObject *context)
{
    ((struct context *)context)->raw = NULL;
}

bool python_usable(const struct context *self)
{
    if (self->raw != NULL && self->thread == PyThread_get_thread_ident())
        return true;
    PyErr_SetString(PyExc_RuntimeError, self->raw == NULL
                                            ? "the run of this context is over"
                                            : "a context can be used only by the thread that received it");
    return false;
}

/* Sets the exception that says what the store refused. */
PyObject *python_refuse(int result, const char *call, const char *key)
{
    static const struct {
        int result;
        PyObject **type;
        const char *words;
    } refusals[] = {
        {SLUICE_LAMBDA_INVALID, &PyExc_ValueError,
         "a bad key, time, content type or label, a value over 64 MiB, or too much for one run"},
        {SLUICE_LAMBDA_UNAVAILABLE, &PyExc_ConnectionError, "the store is unavailable"},
        {SLUICE_LAMBDA_DEADLINE, &PyExc_TimeoutError, "the deadline has passed"},
        {SLUICE_LAMBDA_MEMORY, &PyExc_MemoryError, "more than a run may hold in memory"},
        {SLUICE_LAMBDA_GONE, &PyExc_LookupError, "no longer kept"},
        {SLUICE_LAMBDA_FORBIDDEN, &PyExc_PermissionError,
         "the lambda's permissions do not allow it, or its placement is \"all\" and each replica would do it"},
    };
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++)
        if (refusals[i].result == result)
            return PyErr_Format(*refusals[i].type, "%s %s: %s", call, key, refusals[i].words);
    return PyErr_Format(PyExc_RuntimeError, "%s %s: failed (%d)", call, key, result);
}

static bool by_event_time(PyObject *names)
{
    return names != NULL && PyDict_GetItemString(names, "event_time") != NULL;
}

/* Passes a call on to a method from queries.py. */
static PyObject *forward(PyObject *object, const char *name, PyObject *arguments, PyObject *names)
{
    PyObject *method = PyObject_GetAttrString(object, name);
    PyObject *result = method == NULL ? NULL : PyObject_Call(method, arguments, names);
    Py_XDECREF(method);
    return result;
}

#define LARGE_ABOVE (64u << 20) /* the store does not count the reading of such a value toward the deadline */

static PyObject *context_get(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"key", "version", "at", NULL};
    const struct context *self = (const struct context *)object;
    const char *key;
    unsigned long long version = 0;
    PyObject *time = Py_None;
    uint64_t at = 0;
    struct sluice_lambda_object found;
    int result;
    if (by_event_time(names))
        return forward(object, "_get", arguments, names);
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "s|$KO", keywords, &key, &version, &time) ||
        !python_usable(self) || !python_read_time(object, time, &at))
        return NULL;
    uint64_t began_ns = python_now_ns();
    python_run_pause();
    Py_BEGIN_ALLOW_THREADS result = version != 0 ? self->host->get_version(self->raw, key, version, &found)
                                    : at != 0    ? self->host->get_at(self->raw, key, at, &found)
                                                 : self->host->get(self->raw, key, &found);
    Py_END_ALLOW_THREADS python_run_resume(result == 0 && found.size > LARGE_ABOVE ? python_now_ns() - began_ns : 0);
    if (result == SLUICE_LAMBDA_NOT_FOUND)
        Py_RETURN_NONE;
    if (result == SLUICE_LAMBDA_MEMORY)
        return PyErr_Format(PyExc_MemoryError,
                            "get %s: more than a run may hold in memory; its values over 64 MiB can total 2,047 MiB, "
                            "and in a sandbox memory_mib",
                            key);
    return result == 0 ? python_object_create(&found, 0, self->memory) : python_refuse(result, "get", key);
}

/* What the store shows while other threads may run Python. */
struct gathered {
    struct sluice_lambda_object *objects;
    size_t count, room;
    bool failed;
};

static int gather(void *arg, const struct sluice_lambda_object *object)
{
    struct gathered *self = arg;
    if (self->count == self->room) {
        size_t room = self->room == 0 ? 64 : 2 * self->room;
        struct sluice_lambda_object *grown = realloc(self->objects, room * sizeof(*grown));
        if (grown == NULL) {
            self->failed = true;
            return 1;
        }
        self->objects = grown;
        self->room = room;
    }
    self->objects[self->count++] = *object;
    return 0;
}

/* Frees what was gathered. An object without a version is None. */
static PyObject *to_list(const struct context *self, struct gathered *gathered, int result, const char *call,
                         const char *key)
{
    PyObject *list = NULL;
    if (result != 0 || gathered->failed)
        python_refuse(result != 0 ? result : SLUICE_LAMBDA_MEMORY, call, key);
    else
        list = PyList_New((Py_ssize_t)gathered->count);
    for (size_t i = 0; list != NULL && i < gathered->count; i++) {
        PyObject *item = gathered->objects[i].version == 0
                             ? Py_NewRef(Py_None)
                             : python_object_create(&gathered->objects[i], 0, self->memory);
        if (item == NULL)
            Py_CLEAR(list);
        else
            PyList_SET_ITEM(list, (Py_ssize_t)i, item);
    }
    free(gathered->objects);
    return list;
}

static PyObject *context_list(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"prefix", "at", NULL};
    const struct context *self = (const struct context *)object;
    struct gathered gathered = {0};
    const char *prefix;
    PyObject *time = Py_None;
    uint64_t at = 0;
    int result = SLUICE_LAMBDA_INVALID;
    if (by_event_time(names))
        return forward(object, "_list", arguments, names);
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "s|$O", keywords, &prefix, &time) || !python_usable(self) ||
        !python_read_time(object, time, &at))
        return NULL;
    Py_BEGIN_ALLOW_THREADS result = at == 0 ? self->host->list(self->raw, prefix, gather, &gathered)
                                            : self->host->list_at(self->raw, prefix, at, gather, &gathered);
    Py_END_ALLOW_THREADS return to_list(self, &gathered, result, "list", prefix);
}

static PyObject *context_history(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"key", "limit", "values", NULL};
    const struct context *self = (const struct context *)object;
    struct gathered gathered = {0};
    const char *key;
    long long limit = 100;
    int values = 0, result;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "s|L$p", keywords, &key, &limit, &values) ||
        !python_usable(self))
        return NULL;
    /* A negative limit means all. */
    uint32_t most = limit < 0 || limit > UINT32_MAX ? UINT32_MAX : (uint32_t)limit;
    Py_BEGIN_ALLOW_THREADS result = self->host->history(self->raw, key, most, values, gather, &gathered);
    Py_END_ALLOW_THREADS return to_list(self, &gathered, result == SLUICE_LAMBDA_NOT_FOUND ? 0 : result, "history",
                                        key);
}

static PyObject *context_snapshot(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"keys", "at", NULL};
    const struct context *self = (const struct context *)object;
    struct gathered gathered = {0};
    PyObject *given, *out = NULL;
    PyObject *time = Py_None;
    uint64_t at = 0;
    int result = 0;
    if (by_event_time(names))
        return forward(object, "_snapshot", arguments, names);
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "O|$O", keywords, &given, &time) || !python_usable(self) ||
        !python_read_time(object, time, &at))
        return NULL;
    PyObject *items = PySequence_Tuple(given);
    if (items == NULL)
        return NULL;
    size_t count = (size_t)PyTuple_GET_SIZE(items);
    const char **keys = PyMem_Calloc(count + 1, sizeof(*keys));
    if (keys == NULL) {
        PyErr_NoMemory();
        goto done;
    }
    for (size_t i = 0; i < count; i++)
        if ((keys[i] = PyUnicode_AsUTF8(PyTuple_GET_ITEM(items, (Py_ssize_t)i))) == NULL)
            goto done;
    Py_BEGIN_ALLOW_THREADS result = at == 0 ? self->host->snapshot(self->raw, keys, count, gather, &gathered)
                                            : self->host->snapshot_at(self->raw, keys, count, at, gather, &gathered);
    Py_END_ALLOW_THREADS out = to_list(self, &gathered, result, "snapshot", "of several keys");
done:
    PyMem_Free(keys);
    Py_DECREF(items);
    return out;
}

static PyObject *context_sandboxed(PyObject *context, PyObject *none)
{
    const struct context *self = (const struct context *)context;
    (void)none;
    return python_usable(self) ? PyBool_FromLong(self->memory->keep == NULL) : NULL;
}

static PyObject *context_extend_deadline(PyObject *context, PyObject *nanoseconds)
{
    const struct context *self = (const struct context *)context;
    const uint64_t duration_ns = PyLong_AsUnsignedLongLong(nanoseconds);
    if (PyErr_Occurred() != NULL || !python_usable(self))
        return NULL;
    return PyBool_FromLong(python_run_extend(self->host, self->raw, duration_ns));
}

static PyObject *context_log(PyObject *object, PyObject *text_object)
{
    const struct context *self = (const struct context *)object;
    PyObject *text = PyObject_Str(text_object);
    const char *line = text == NULL ? NULL : PyUnicode_AsUTF8(text);
    while (line != NULL && python_usable(self)) {
        const size_t size = strcspn(line, "\n");
        self->host->log(self->raw, "%.*s", (int)size, line);
        line = line[size] == '\0' || line[size + 1] == '\0' ? NULL : line + size + 1;
    }
    Py_XDECREF(text);
    if (PyErr_Occurred())
        return NULL;
    Py_RETURN_NONE;
}

static PyObject *context_count(PyObject *object, PyObject *arguments)
{
    const struct context *self = (const struct context *)object;
    const char *name;
    long long delta = 1;
    if (!PyArg_ParseTuple(arguments, "s|L", &name, &delta) || !python_usable(self))
        return NULL;
    self->host->counter(self->raw, name, delta);
    Py_RETURN_NONE;
}

/* _for_event(cut_ns, key, version): selects the event with that timestamp, or without a key the handler's own. */
static PyObject *context_for_event(PyObject *object, PyObject *arguments)
{
    struct context *self = (struct context *)object;
    const char *key = NULL;
    unsigned long long cut_ns, version = 0;
    if (!PyArg_ParseTuple(arguments, "K|sK", &cut_ns, &key, &version) || !python_usable(self))
        return NULL;
    const struct sluice_event event = {.size = sizeof(event),
                                       .object = {.key = key, .version = version, .time_ns = cut_ns}};
    if (self->host->for_event(self->raw, key != NULL ? &event : NULL) != 0)
        Py_RETURN_FALSE;
    self->cut_ns = cut_ns;
    Py_RETURN_TRUE;
}

static PyMethodDef context_methods[] = {
    {"get", WITH_NAMES(context_get),
     "get(key, *, version=0, at=0): the object as of the event's time, that version, or as of an earlier time; None if "
     "there is none. get(key, *, event_time): the version with the highest event time up to that."},
    {"list", WITH_NAMES(context_list),
     "list(prefix, *, at=0 or event_time): the objects whose keys begin with the prefix, without values."},
    {"history", WITH_NAMES(context_history),
     "history(key, limit=100, *, values=False): the key's versions, the newest first, deletions too."},
    {"snapshot", WITH_NAMES(context_snapshot),
     "snapshot(keys, *, at=0 or event_time): an object for each key, at one instant; None where there is none."},
    {"put", WITH_NAMES(python_put),
     "put(key, value, content_type=None, *, event_time=None, if_version=None, if_absent=False, labels=None)"},
    {"patch", WITH_NAMES(python_patch),
     "patch(key, patch, format, *, event_time=None, if_version=None, labels=None): the format is append, merge, zstd "
     "or custom."},
    {"remove", WITH_NAMES(python_remove), "remove(key, *, if_version=None)"},
    {"trigger", WITH_NAMES(python_trigger),
     "trigger(key, value, content_type=None, *, labels=None): like put, for a trigger pool."},
    {"last_read_final", python_last_read_final, METH_NOARGS,
     "last_read_final(): whether the last read by event time was final, even if it found nothing."},
    {"_page", python_query_page, METH_VARARGS, NULL},
    {"_sandboxed", context_sandboxed, METH_NOARGS, NULL},
    {"_extend_deadline", context_extend_deadline, METH_O, NULL},
    {"_event_times", python_event_times, METH_NOARGS, NULL},
    {"_is_outdated", python_is_outdated, METH_NOARGS, NULL},
    {"_for_event", context_for_event, METH_VARARGS, NULL},
    {"_cut_ns", python_cut, METH_NOARGS, NULL},
    {"_timer_change", python_timer_change, METH_VARARGS, NULL},
    {"_timed_details", python_timed_details, METH_NOARGS, NULL},
    {"buffer", python_buffer, METH_O,
     "buffer(size): a writable memoryview to fill completely and then put, which does not copy it."},
    {"log", context_log, METH_O, "log(text): a line of the lambda's log, as print gives one."},
    {"count", context_count, METH_VARARGS, "count(name, delta=1): adds to a counter."},
    {0},
};
static PyGetSetDef context_getters[] = {
    {"state", python_state_create, NULL, "the lambda's durable state: get(name), put(name, value), remove(name)", NULL},
    {0},
};
PyTypeObject python_context_type = {
    PyVarObject_HEAD_INIT(NULL, 0).tp_name = "sluice_lambda.Context",
    .tp_basicsize = sizeof(struct context),
    .tp_flags = Py_TPFLAGS_DEFAULT,
    .tp_doc = "What a run sees of the store. Reads answer as of the event's time.",
    .tp_methods = context_methods,
    .tp_getset = context_getters,
};

bool python_types_ready(void)
{
    return PyType_Ready(&python_object_type) == 0 && PyType_Ready(&python_pinned_type) == 0 &&
           PyType_Ready(&python_context_type) == 0 && PyType_Ready(&python_state_type) == 0;
}
