/* Bytes that belong to no object: output buffers, and the values that loaders get. */
#include "python/adapter/python__.h"

#include <stddef.h>

struct pinned {
    PyObject_HEAD struct copy copy;
    Py_ssize_t size;
    bool writable;
};

static void pinned_free(PyObject *object)
{
    python_copy_deinit(&((struct pinned *)object)->copy);
    PyObject_Free(object);
}

static int pinned_view(PyObject *object, Py_buffer *view, int flags)
{
    const struct pinned *self = (const struct pinned *)object;
    return PyBuffer_FillInfo(view, object, self->copy.bytes, self->size, !self->writable, flags);
}

static PyBufferProcs pinned_buffer = {pinned_view, NULL};
PyTypeObject python_pinned_type = {
    PyVarObject_HEAD_INIT(NULL, 0).tp_name = "sluice_lambda.Pinned",
    .tp_basicsize = sizeof(struct pinned),
    .tp_dealloc = pinned_free,
    .tp_as_buffer = &pinned_buffer,
    .tp_flags = Py_TPFLAGS_DEFAULT,
    .tp_doc = "Bytes that stay valid for as long as a view of them exists.",
};

PyObject *python_pinned_view(struct copy copy, uint64_t size, bool writable)
{
    struct pinned *self = PyObject_New(struct pinned, &python_pinned_type);
    if (self == NULL) {
        python_copy_deinit(&copy);
        return NULL;
    }
    self->copy = copy;
    self->size = (Py_ssize_t)size;
    self->writable = writable;
    PyObject *view = PyMemoryView_FromObject((PyObject *)self);
    Py_DECREF(self);
    return view;
}

PyObject *python_buffer(PyObject *context, PyObject *size_object)
{
    const struct context *self = (const struct context *)context;
    Py_ssize_t size = PyNumber_AsSsize_t(size_object, NULL);
    if (PyErr_Occurred() || !python_usable(self))
        return NULL;
    if (size < 0)
        return PyErr_Format(PyExc_ValueError, "buffer: the size must not be negative, but it is %zd", size);
    PyThreadState *thread = PyEval_SaveThread();
    void *bytes = self->host->buffer(self->raw, (uint64_t)size);
    PyEval_RestoreThread(thread);
    if (bytes == NULL)
        return PyErr_Format(PyExc_MemoryError,
                            "buffer of %zd bytes: a buffer has at most 64 MiB, and all new values of a run 128 MiB",
                            size);
    struct copy copy = {.bytes = bytes, .pin = self->host->pin(self->raw, bytes), .unpin = self->host->unpin};
    if ((size_t)size >= PYTHON_SHARED_BYTES_MIN &&
        !python_copy_init(&copy, self->host, self->raw, copy.pin, bytes, (uint64_t)size))
        return NULL;
    return python_pinned_view(copy, (uint64_t)size, true);
}
