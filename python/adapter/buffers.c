/* Pinned values: output buffers, and the large values that a sandboxed process has mapped. */
#include "python/adapter/python__.h"

#include <stddef.h>

struct pinned {
    PyObject_HEAD void *pin;
    void (*unpin)(void *pin);
    void *bytes;
    Py_ssize_t size;
    bool writable;
};

static void pinned_free(PyObject *object)
{
    const struct pinned *self = (const struct pinned *)object;
    self->unpin(self->pin);
    PyObject_Free(object);
}

static int pinned_view(PyObject *object, Py_buffer *view, int flags)
{
    const struct pinned *self = (const struct pinned *)object;
    return PyBuffer_FillInfo(view, object, self->bytes, self->size, !self->writable, flags);
}

static PyBufferProcs pinned_buffer = {pinned_view, NULL};
PyTypeObject python_pinned_type = {
    PyVarObject_HEAD_INIT(NULL, 0).tp_name = "sluice_lambda.Pinned",
    .tp_basicsize = sizeof(struct pinned),
    .tp_dealloc = pinned_free,
    .tp_as_buffer = &pinned_buffer,
    .tp_flags = Py_TPFLAGS_DEFAULT,
    .tp_doc = "Bytes of the store that stay valid for as long as a view of them exists.",
};

static bool has_buffers(const struct sluice_host *host)
{
    return host->size > offsetof(struct sluice_host, unpin);
}

PyObject *python_pinned_view(const struct sluice_host *host, void *pin, const void *bytes, uint64_t size, bool writable)
{
    struct pinned *self = PyObject_New(struct pinned, &python_pinned_type);
    if (self == NULL) {
        host->unpin(pin);
        return NULL;
    }
    self->pin = pin;
    self->unpin = host->unpin;
    self->bytes = (void *)(uintptr_t)bytes;
    self->size = (Py_ssize_t)size;
    self->writable = writable;
    PyObject *view = PyMemoryView_FromObject((PyObject *)self);
    Py_DECREF(self);
    return view;
}

PyObject *python_value_view(const struct memory *memory, const void *bytes, uint64_t size)
{
    /* Another thread may be using the context, without Python's lock. */
    bool may_pin = has_buffers(memory->host) && memory->thread == PyThread_get_thread_ident();
    void *pin = may_pin ? memory->host->pin(memory->context, bytes) : NULL;
    return pin == NULL ? python_view_create(bytes, size) : python_pinned_view(memory->host, pin, bytes, size, false);
}

PyObject *python_buffer(PyObject *context, PyObject *size_object)
{
    const struct context *self = (const struct context *)context;
    Py_ssize_t size = PyNumber_AsSsize_t(size_object, NULL);
    if (PyErr_Occurred() || !python_usable(self))
        return NULL;
    if (size < 0)
        return PyErr_Format(PyExc_ValueError, "buffer: the size must not be negative, but it is %zd", size);
    if (!has_buffers(self->host))
        return PyErr_Format(PyExc_NotImplementedError, "this store has no output buffers");
    PyThreadState *thread = PyEval_SaveThread();
    void *bytes = self->host->buffer(self->raw, (uint64_t)size);
    PyEval_RestoreThread(thread);
    if (bytes == NULL)
        return PyErr_Format(PyExc_MemoryError,
                            "buffer of %zd bytes: a buffer has at most 64 MiB, and all new values of a run 128 MiB",
                            size);
    return python_pinned_view(self->host, self->host->pin(self->raw, bytes), bytes, (uint64_t)size, true);
}
