/* Keeps imports out of a run's deadline. A sandbox that is killed at the deadline loses its modules, so a handler whose
 * first run imports more than fits would never succeed.
 *
 * The deadline moves whenever a nested import begins or ends. A module that hangs therefore still fails its run. */
#include <unistd.h>

#include "python/adapter/python__.h"

#define STEP_NS 1000000u /* a sandbox needs a request to move the deadline */

static pid_t process; /* a forked child has no run */

static void move_deadline(struct python_run *run)
{
    const uint64_t now = python_now_ns();
    if (now - run->import_ns < STEP_NS || getpid() != process)
        return;
    (void)python_run_extend(run->host, run->context, now - run->import_ns);
    run->import_ns = now;
}

static PyObject *find_and_load(PyObject *original, PyObject *arguments)
{
    struct python_run *run = python_run_own();
    if (run == nullptr || run->context == nullptr || run->paused)
        return PyObject_Call(original, arguments, nullptr);
    if (run->imports++ == 0)
        run->import_ns = python_now_ns();
    move_deadline(run);
    PyObject *module = PyObject_Call(original, arguments, nullptr);
    move_deadline(run);
    run->imports--;
    return module;
}

/* Both `import` and importlib.import_module call this function of the interpreter. A finder would not learn when an
 * import ends, and a wrapper in Python would appear in tracebacks. */
bool python_imports_observe(void)
{
    static PyMethodDef wrapper = {"_find_and_load", find_and_load, METH_VARARGS, nullptr};
    PyObject *machinery = PyImport_ImportModule("_frozen_importlib");
    PyObject *original = machinery == nullptr ? nullptr : PyObject_GetAttrString(machinery, wrapper.ml_name);
    PyObject *wrapped = original == nullptr ? nullptr : PyCFunction_New(&wrapper, original);
    const bool good = wrapped != nullptr && PyObject_SetAttrString(machinery, wrapper.ml_name, wrapped) == 0;
    Py_XDECREF(wrapped);
    Py_XDECREF(original);
    Py_XDECREF(machinery);
    process = getpid();
    return good;
}
