/* Timers, windows and fan-in: the calls that timers.py builds on, and the timer methods of Context. */
#include "python/adapter/python__.h"

#include <string.h>

#define INPUTS_MAX 16

static int register_fan_in(const struct sluice_host *host, PyObject *prefixes, uint64_t timeout_ns,
                           sluice_callback callback, void *closure)
{
    const char *texts[INPUTS_MAX];
    Py_ssize_t count = PyTuple_Size(prefixes);
    for (Py_ssize_t i = 0; i < count && i < INPUTS_MAX; i++)
        if ((texts[i] = PyUnicode_AsUTF8(PyTuple_GET_ITEM(prefixes, i))) == NULL)
            return 0;
    /* The store refuses a higher count before it reads any prefix. */
    return count < 0 ? 0 : host->on_all(host, texts, (size_t)count, timeout_ns, callback, closure);
}

static int register_daily(const struct sluice_host *host, const char *time, PyObject *arguments,
                          sluice_callback callback, void *closure)
{
    const char *time_zone;
    return PyArg_ParseTuple(arguments, "s", &time_zone) ? host->daily(host, time, time_zone, callback, closure) : 0;
}

static int register_results(const struct sluice_host *host, PyObject *prefixes, uint64_t timeout_ns,
                            sluice_callback callback, void *closure)
{
    const char *lists, *results;
    if (!PyArg_ParseTuple(prefixes, "ss", &lists, &results))
        return 0;
    return host->on_results(host, lists, results, timeout_ns, callback, closure);
}

int python_timed_register(const struct sluice_host *host, PyObject *what, sluice_callback callback, void *closure)
{
    const char *call, *text;
    unsigned long long span, step;
    int kind;
    PyObject *prefixes;
    if (!PyArg_ParseTuple(what, "sisKKO", &call, &kind, &text, &span, &step, &prefixes))
        return 0;
    if (strcmp(call, "timer") == 0)
        return host->on_timer(host, text, callback, closure);
    if (strcmp(call, "every") == 0)
        return host->every(host, span, callback, closure);
    if (strcmp(call, "daily") == 0)
        return register_daily(host, text, prefixes, callback, closure);
    if (strcmp(call, "window") == 0)
        return host->on_window(host, kind, text, span, step, callback, closure);
    if (strcmp(text, "listed") == 0)
        return register_results(host, prefixes, span, callback, closure);
    return register_fan_in(host, prefixes, span, callback, closure);
}

PyObject *python_timer_change(PyObject *context, PyObject *arguments)
{
    const struct context *self = (const struct context *)context;
    const char *name, *key;
    unsigned long long time;
    int cancels, relative;
    if (!PyArg_ParseTuple(arguments, "pszKp", &cancels, &name, &key, &time, &relative) || !python_usable(self))
        return NULL;
    time += relative ? self->cut_ns : 0;
    PyThreadState *thread = PyEval_SaveThread();
    int result =
        cancels ? self->host->timer_cancel(self->raw, name, key) : self->host->timer_set(self->raw, name, key, time);
    PyEval_RestoreThread(thread);
    if (result == SLUICE_LAMBDA_INVALID)
        return PyErr_Format(PyExc_ValueError,
                            "timer %.100s: it needs an @on_timer handler, a valid key and a time before 2262, and a "
                            "run uses at most 256 timers and names of state",
                            name);
    return result == 0 ? Py_NewRef(Py_None) : python_refuse(result, "timer", name);
}

PyObject *python_timed_details(PyObject *context, PyObject *unused)
{
    const struct context *self = (const struct context *)context;
    (void)unused;
    if (!python_usable(self))
        return NULL;
    const struct sluice_event *event = self->event;
    PyObject *inputs = PyList_New((Py_ssize_t)event->input_count);
    for (size_t i = 0; inputs != NULL && i < event->input_count; i++) {
        PyObject *input = event->inputs[i].version == 0 ? Py_NewRef(Py_None)
                                                        : python_object_create(&event->inputs[i], 0, self->memory);
        if (input == NULL)
            Py_CLEAR(inputs);
        else
            PyList_SET_ITEM(inputs, (Py_ssize_t)i, input);
    }
    return Py_BuildValue("KKN", (unsigned long long)event->window_start_ns, (unsigned long long)event->window_end_ns,
                         inputs);
}
