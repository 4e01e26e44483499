/* Time queries. The prelude makes the calls that users see from one primitive, which fetches a page. */
#include "python/adapter/python__.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

/* A page, copied while other threads may run Python. Each object has one block, which begins at its key. */
struct copies {
    struct sluice_lambda_object *objects;
    size_t count, room;
    bool labeled, failed;
    PyObject *final; /* borrowed; NULL unless the query is by event time */
};

static int copy(void *arg, const struct sluice_lambda_object *object)
{
    struct copies *self = arg;
    if (self->count == self->room) {
        size_t room = self->room == 0 ? 16 : 2 * self->room;
        struct sluice_lambda_object *grown = reallocarray(self->objects, room, sizeof(*grown));
        self->failed = grown == NULL;
        if (self->failed)
            return 1;
        self->objects = grown;
        self->room = room;
    }
    size_t key_size = strlen(object->key) + 1, type_size = strlen(object->content_type) + 1;
    size_t value_at = (key_size + type_size + 15) & ~(size_t)15; /* aligned for NumPy */
    char *block = malloc(value_at + (object->value == NULL ? 0 : object->size));
    self->failed = block == NULL;
    if (self->failed)
        return 1;
    struct sluice_lambda_object *own = &self->objects[self->count++];
    *own = *object;
    own->key = memcpy(block, object->key, key_size);
    own->content_type = memcpy(block + key_size, object->content_type, type_size);
    if (object->value != NULL)
        own->value = memcpy(block + value_at, object->value, object->size);
    return 0;
}

/* Consumes the copies. `list` is NULL, or has room for all. */
static PyObject *to_objects(struct copies *copies, PyObject *list, struct memory *memory)
{
    for (size_t i = 0; i < copies->count; i++) {
        void *block = (void *)(uintptr_t)copies->objects[i].key;
        char *labels = copies->labeled ? strchr((char *)(uintptr_t)copies->objects[i].content_type, '\n') : NULL;
        if (labels != NULL)
            *labels++ = '\0';
        PyObject *item =
            list == NULL ? NULL : python_object_own(&copies->objects[i], labels, copies->final, block, memory);
        if (item == NULL) {
            free(block);
            Py_CLEAR(list);
        } else {
            PyList_SET_ITEM(list, (Py_ssize_t)i, item);
        }
    }
    free(copies->objects);
    return list;
}

static bool last_read_final(const struct context *self)
{
    return self->host->last_read_final(self->raw) != 0;
}

PyObject *python_last_read_final(PyObject *context, PyObject *unused)
{
    const struct context *self = (const struct context *)context;
    (void)unused;
    return python_usable(self) ? PyBool_FromLong(last_read_final(self)) : NULL;
}

PyObject *python_query_page(PyObject *context, PyObject *arguments)
{
    const struct context *self = (const struct context *)context;
    struct sluice_query_position position = {0};
    struct sluice_query query = {.size = sizeof(query), .position = &position};
    unsigned long long time, tolerance, from, to, limit, step = 0, origin = 0;
    const char *call, *before, *member = "";
    Py_ssize_t before_size;
    if (!PyArg_ParseTuple(arguments, "y#sIIsKKKKK|KKs", &before, &before_size, &call, &query.kind, &query.flags,
                          &query.key, &time, &tolerance, &from, &to, &limit, &step, &origin, &member) ||
        !python_usable(self))
        return NULL;
    if (before_size == sizeof(position))
        memcpy(&position, before, sizeof(position));
    query.time_ns = time;
    query.tolerance_ns = tolerance;
    query.from_ns = from;
    query.to_ns = to;
    query.limit = limit;
    struct sluice_series_query whole = {.query = query, .step_ns = step, .origin_ns = origin};
    if (query.kind == SLUICE_QUERY_SERIES)
        whole.query.size = sizeof(whole);
    memcpy(whole.member, member, strnlen(member, sizeof(whole.member))); /* the store refuses one without a NUL */

    struct copies copies = {.labeled = (query.flags & SLUICE_QUERY_LABELS) != 0};
    PyThreadState *thread = PyEval_SaveThread();
    int result = self->host->query(self->raw, &whole.query, copy, &copies);
    PyEval_RestoreThread(thread);
    if ((query.flags & SLUICE_QUERY_EVENT_TIME) != 0)
        copies.final = last_read_final(self) ? Py_True : Py_False;
    if (copies.failed)
        result = SLUICE_LAMBDA_MEMORY;
    PyObject *list = result >= 0 || result == SLUICE_LAMBDA_NOT_FOUND ? PyList_New((Py_ssize_t)copies.count)
                                                                      : python_refuse(result, call, query.key);
    list = to_objects(&copies, list, self->memory);
    if (list == NULL)
        return NULL;
    return Py_BuildValue("Ny#", list, (const char *)&position,
                         (Py_ssize_t)(result == SLUICE_LAMBDA_MORE ? sizeof(position) : 0));
}
