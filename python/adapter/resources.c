/* Resources: the type that resources.py builds on. */
#include "python/adapter/python__.h"

#include <stddef.h>
#include <stdio.h>

struct resource {
    PyObject_HEAD struct sluice_resource raw;
    PyObject *key, *device; /* str or None; they own the texts of `raw` */
    PyObject *load, *unload;
};

/* A call of Resource.get, whose loader runs on the same thread. */
struct getting {
    const struct sluice_host *host;
    PyObject *type, *error, *trace; /* what the loader raised */
};
static __thread struct getting *getting;

/* Returns a tuple of the result and its size, or NULL with an exception set. */
static PyObject *call_loader(const struct resource *self, struct sluice_load *load)
{
    const struct sluice_lambda_object *object = &load->object;
    struct copy copy;
    const bool copied = python_copy_init(&copy, getting->host, NULL, load->pin, object->value, object->size);
    load->pin = NULL;
    PyObject *view = copied ? python_pinned_view(copy, object->size, false) : NULL;
    if (view == NULL)
        return NULL;
    const bool has_path = load->size > offsetof(struct sluice_load, threads);
    struct python_run run;
    python_run_begin(&run, load->timeout_ns);
    PyObject *made = PyObject_CallFunction(self->load, "sKNyKszI", object->key, (unsigned long long)object->version,
                                           view, object->content_type, (unsigned long long)object->time_ns,
                                           load->device, has_path ? load->path : NULL, has_path ? load->threads : 1);
    python_run_end(&run);
    return made;
}

static int resource_load(struct sluice_load *load, void *closure)
{
    PyGILState_STATE state = PyGILState_Ensure();
    PyObject *made = call_loader(closure, load), *loaded = NULL;
    unsigned long long bytes = 0;
    bool good = made != NULL && PyArg_ParseTuple(made, "OK", &loaded, &bytes);
    if (good) {
        Py_INCREF(closure);
        load->loaded = Py_NewRef(loaded);
        load->bytes = bytes;
    } else {
        PyErr_Fetch(&getting->type, &getting->error, &getting->trace);
        (void)snprintf(load->error, sizeof(load->error), "the loader raised an exception");
    }
    Py_XDECREF(made);
    PyGILState_Release(state);
    return good ? 0 : 1;
}

static void resource_unload(void *loaded, void *closure)
{
    struct resource *self = closure;
    PyGILState_STATE state = PyGILState_Ensure();
    PyObject *done = self->unload == Py_None ? Py_NewRef(Py_None) : PyObject_CallOneArg(self->unload, loaded);
    if (done == NULL)
        PyErr_WriteUnraisable(self->unload);
    Py_XDECREF(done);
    Py_DECREF(loaded);
    Py_DECREF(self);
    (void)PyGC_Collect(); /* models often have reference cycles, and the budget counts their memory as free now */
    PyGILState_Release(state);
}

static PyObject *exception_for(int result)
{
    switch (result) {
    case SLUICE_LAMBDA_NOT_FOUND:
    case SLUICE_LAMBDA_GONE:
        return PyExc_LookupError;
    case SLUICE_LAMBDA_INVALID:
        return PyExc_ValueError;
    case SLUICE_LAMBDA_MEMORY:
        return PyExc_MemoryError;
    case SLUICE_LAMBDA_DEADLINE:
        return PyExc_TimeoutError;
    case SLUICE_LAMBDA_UNAVAILABLE:
        return PyExc_ConnectionError;
    case SLUICE_LAMBDA_FORBIDDEN:
        return PyExc_PermissionError;
    default:
        return PyExc_RuntimeError;
    }
}

static PyObject *resource_get(PyObject *object, PyObject *arguments, PyObject *names)
{
    static char *keywords[] = {"context", "key", NULL};
    const struct resource *self = (const struct resource *)object;
    struct context *context = NULL;
    const char *key = NULL;
    if (!PyArg_ParseTupleAndKeywords(arguments, names, "O!|z:get", keywords, &python_context_type, &context, &key) ||
        !python_usable(context))
        return NULL;
    if (getting != NULL)
        return PyErr_Format(PyExc_RuntimeError, "a loader cannot use another resource");
    struct getting own = {.host = context->host};
    struct sluice_loaded out;
    getting = &own;
    python_run_pause();
    PyThreadState *thread = PyEval_SaveThread();
    int result = context->host->resource(context->raw, &self->raw, key, &out);
    PyEval_RestoreThread(thread);
    python_run_resume(out.load_ns);
    getting = NULL;
    if (result == 0)
        return Py_NewRef((PyObject *)out.loaded);
    if (own.type != NULL && result != SLUICE_LAMBDA_DEADLINE) {
        PyErr_Restore(own.type, own.error, own.trace);
        return NULL;
    }
    Py_XDECREF(own.type);
    Py_XDECREF(own.error);
    Py_XDECREF(own.trace);
    return PyErr_Format(exception_for(result), "%s", out.error);
}

static PyObject *resource_create(PyTypeObject *type, PyObject *arguments, PyObject *names)
{
    struct sluice_resource raw = {.size = sizeof(raw), .load = resource_load, .unload = resource_unload};
    PyObject *load = NULL, *unload = NULL;
    int exclusive = 0;
    (void)names;
    if (!PyArg_ParseTuple(arguments, "zzpOO:resource", &raw.key, &raw.device, &exclusive, &load, &unload))
        return NULL;
    struct resource *self = PyObject_New(struct resource, type);
    if (self == NULL)
        return NULL;
    raw.flags = exclusive ? SLUICE_RESOURCE_EXCLUSIVE : 0;
    raw.closure = self;
    self->raw = raw;
    self->key = Py_NewRef(PyTuple_GET_ITEM(arguments, 0));
    self->device = Py_NewRef(PyTuple_GET_ITEM(arguments, 1));
    self->load = Py_NewRef(load);
    self->unload = Py_NewRef(unload);
    return (PyObject *)self;
}

static void resource_free(PyObject *object)
{
    struct resource *self = (struct resource *)object;
    Py_DECREF(self->key);
    Py_DECREF(self->device);
    Py_DECREF(self->load);
    Py_DECREF(self->unload);
    PyObject_Free(self);
}

static PyMethodDef resource_methods[] = {
    {"get", WITH_NAMES(resource_get),
     "get(context, key=None): what the loader made of the key's version at the run's cut. LookupError if there is "
     "none."},
    {0},
};
PyTypeObject python_resource_type = {
    PyVarObject_HEAD_INIT(NULL, 0).tp_name = "sluice_lambda.Resource",
    .tp_basicsize = sizeof(struct resource),
    .tp_new = resource_create,
    .tp_dealloc = resource_free,
    .tp_flags = Py_TPFLAGS_DEFAULT,
    .tp_doc = "A key and a loader whose results the node caches. Made by @resource.",
    .tp_methods = resource_methods,
};
