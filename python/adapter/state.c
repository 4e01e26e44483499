/* context.state. The first use of a name may read from the store, so each call lets other threads run. */
#include "python/adapter/python__.h"

struct state {
    PyObject_HEAD struct context *context;
};

PyObject *python_state_create(PyObject *context, void *closure)
{
    struct state *self = PyObject_New(struct state, &python_state_type);
    (void)closure;
    if (self != NULL)
        self->context = (struct context *)Py_NewRef(context);
    return (PyObject *)self;
}

static void state_free(PyObject *object)
{
    Py_DECREF(((struct state *)object)->context);
    PyObject_Free(object);
}

static PyObject *refuse(int result, const char *call, const char *name)
{
    if (result != SLUICE_LAMBDA_INVALID)
        return python_refuse(result, call, name);
    return PyErr_Format(
        PyExc_ValueError,
        "%s %.200s: a name has 1 to 1,024 bytes, a value at most 1 MiB, and a run uses at most 256 names", call, name);
}

static PyObject *state_get(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"name", "default", NULL};
    const struct context *context = ((struct state *)object)->context;
    PyObject *fallback = Py_None;
    const char *name;
    const void *value;
    uint64_t size;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "s|O", keywords, &name, &fallback) || !python_usable(context))
        return NULL;
    PyThreadState *thread = PyEval_SaveThread();
    int result = context->host->state_get(context->raw, name, &value, &size);
    PyEval_RestoreThread(thread);
    if (result == SLUICE_LAMBDA_NOT_FOUND)
        return Py_NewRef(fallback);
    return result == 0 ? python_bytes_create(value, size) : refuse(result, "state.get", name);
}

static PyObject *state_put(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"name", "value", NULL};
    const struct context *context = ((struct state *)object)->context;
    const char *name;
    PyObject *value;
    Py_buffer view;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "sO", keywords, &name, &value) || !python_usable(context))
        return NULL;
    const char *content_type = NULL;
    PyObject *encoded = python_encode((PyObject *)((struct state *)object)->context, "state", &value, &content_type);
    const bool borrowed = encoded != NULL && python_bytes_borrow(value, &view);
    Py_XDECREF(encoded); /* the view has its own reference */
    if (!borrowed)
        return NULL;
    PyThreadState *thread = PyEval_SaveThread();
    int result = context->host->state_put(context->raw, name, view.buf, (uint64_t)view.len);
    PyEval_RestoreThread(thread);
    PyBuffer_Release(&view);
    return result == 0 ? Py_NewRef(Py_None) : refuse(result, "state.put", name);
}

static PyObject *state_remove(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"name", NULL};
    const struct context *context = ((struct state *)object)->context;
    const char *name;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "s", keywords, &name) || !python_usable(context))
        return NULL;
    PyThreadState *thread = PyEval_SaveThread();
    int result = context->host->state_remove(context->raw, name);
    PyEval_RestoreThread(thread);
    return result == 0 ? Py_NewRef(Py_None) : refuse(result, "state.remove", name);
}

static PyMethodDef state_methods[] = {
    {"get", WITH_NAMES(state_get), "get(name, default=None): the latest value, as bytes."},
    {"put", WITH_NAMES(state_put), "put(name, value): committed with the run's effects."},
    {"remove", WITH_NAMES(state_remove), "remove(name)"},
    {0},
};
PyTypeObject python_state_type = {
    PyVarObject_HEAD_INIT(NULL, 0).tp_name = "sluice_lambda.State",
    .tp_basicsize = sizeof(struct state),
    .tp_dealloc = state_free,
    .tp_flags = Py_TPFLAGS_DEFAULT,
    .tp_doc = "Durable values that all runs of the lambda share. Runs that use the same name are serializable.",
    .tp_methods = state_methods,
};
