/* Python's own copies of the values that a run is given, and how long they live. */
#include "python/adapter/python__.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

bool python_copy_init(struct copy *self, const struct sluice_host *host, struct sluice_context *context, void *pin,
                      const void *stored, uint64_t size)
{
    const bool can_map = host->copy_on_write != NULL;
    *self = (struct copy){0};
    if (pin != NULL && can_map && (self->pin = host->copy_on_write(context, pin, &self->bytes)) != NULL)
        self->unpin = host->unpin;
    else if ((self->bytes = malloc(size > 0 ? size : 1)) == NULL)
        PyErr_NoMemory();
    else if (size > 0)
        memcpy(self->bytes, stored, size);
    if (pin != NULL)
        host->unpin(pin);
    return self->bytes != NULL;
}

void python_copy_deinit(struct copy *self)
{
    if (self->pin != NULL)
        self->unpin(self->pin);
    else
        free(self->bytes);
    *self = (struct copy){0};
}

/* Python shares one object for each value of one byte, unless it is created empty. */
PyObject *python_bytes_create(const void *bytes, uint64_t size)
{
    PyObject *copy = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)size);
    if (copy != NULL && size > 0)
        memcpy(PyBytes_AS_STRING(copy), bytes, size);
    return copy;
}

PyObject *python_view_create(const void *bytes, uint64_t size)
{
    PyObject *copy = python_bytes_create(bytes, size);
    PyObject *view = copy == NULL ? NULL : PyMemoryView_FromObject(copy);
    Py_XDECREF(copy);
    return view;
}

/* --- Memory of a run ---------------------------------------------------------------------------------------------- */

struct memory *memory_create(const struct sluice_host *host, struct sluice_context *context)
{
    struct memory *self = PyMem_Calloc(1, sizeof(*self));
    if (self == NULL) {
        PyErr_NoMemory();
        return NULL;
    }
    self->refs = 1;
    self->context = context;
    self->host = host;
    self->thread = PyThread_get_thread_ident();
    if (host->keep != NULL && host->let_go != NULL) {
        self->keep = host->keep;
        self->let_go = host->let_go;
    }
    return self;
}

void memory_unref(struct memory *self)
{
    if (--self->refs == 0)
        PyMem_Free(self);
}

static void memory_settle(struct memory *self)
{
    if (!self->over || self->views > 0 || self->kept == NULL)
        return;
    void *kept = self->kept;
    self->kept = NULL;
    self->let_go(kept);
}

static void unlist(struct value *self)
{
    if (self->link == NULL)
        return;
    *self->link = self->next;
    if (self->next != NULL)
        self->next->link = self->link;
    self->link = NULL;
}

void memory_end(struct memory *self)
{
    self->over = true;
    while (self->copied != NULL) {
        struct value *value = self->copied;
        unlist(value);
        if (value->views == 0)
            python_copy_deinit(&value->copy);
    }
    memory_settle(self);
    memory_unref(self);
}

/* --- Views -------------------------------------------------------------------------------------------------------- */

static bool copy_value(struct value *self, struct memory *memory, const struct sluice_lambda_object *object)
{
    const struct sluice_host *host = memory->host;
    if (memory->over && memory->kept == NULL) {
        /* Programs may catch either. */
        PyErr_SetString(memory->keep != NULL ? PyExc_BufferError : PyExc_ValueError,
                        "the run is over, and its values are gone: keep bytes(event.value), or event.value itself");
        return false;
    }
    /* Another thread may be using the context, without Python's lock. */
    const bool may_pin = object->size >= PYTHON_SHARED_BYTES_MIN && !memory->over && host->pin != NULL &&
                         memory->thread == PyThread_get_thread_ident();
    void *pin = may_pin ? host->pin(memory->context, object->value) : NULL;
    if (!python_copy_init(&self->copy, host, memory->context, pin, object->value, object->size))
        return false;
    if (memory->over)
        return true;
    self->next = memory->copied;
    self->link = &memory->copied;
    if (self->next != NULL)
        self->next->link = &self->next;
    memory->copied = self;
    return true;
}

void *python_value_view(struct value *self, struct memory *memory, const struct sluice_lambda_object *object)
{
    if (memory->keep != NULL && memory->kept == NULL && !memory->over &&
        (memory->kept = memory->keep(memory->context)) == NULL)
        return PyErr_NoMemory();
    if (self->copy.bytes == NULL && !copy_value(self, memory, object))
        return NULL;
    self->views++;
    memory->views++;
    return self->copy.bytes;
}

void python_value_unview(struct value *self, struct memory *memory)
{
    if (--self->views == 0 && memory->over)
        python_copy_deinit(&self->copy);
    memory->views--;
    memory_settle(memory);
}

void python_value_deinit(struct value *self)
{
    unlist(self);
    python_copy_deinit(&self->copy);
}
