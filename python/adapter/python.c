/* The adapter for lambdas in Python: nodes load it in place of an upload whose text imports sluice_lambda, and it runs
 * that text with libpython.
 *
 * A process has one interpreter, started by the first such lambda and never ended (libraries like NumPy can't be loaded
 * twice). Each upload is a module of its own there. One thread at a time runs Python; whoever waits for the store lets
 * others run meanwhile. */
#include "python/adapter/python__.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stddef.h>
#include <string.h>

#define LOG_CAPSULE "sluice_lambda.log"

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

/* prelude.py: what users import, in its own language. */
static const unsigned char python_prelude[] = {
#embed "prelude.py"
    , 0};
static const unsigned char python_queries[] = {
#embed "../sluice_lambda/_queries.py"
    , 0};
static const unsigned char python_timers[] = {
#embed "../sluice_lambda/_timers.py"
    , 0};
static const unsigned char python_bundle[] = {
#embed "../sluice_lambda/_bundle.py"
    , 0};
static const unsigned char python_resources[] = {
#embed "../sluice_lambda/_resources.py"
    , 0};
static const unsigned char python_tracebacks[] = {
#embed "tracebacks.py"
    , 0};
static const unsigned char python_streams[] = {
#embed "streams.py"
    , 0};
static const unsigned char python_coroutines[] = {
#embed "../sluice_lambda/_coroutines.py"
    , 0};
static const unsigned char python_handlers[] = {
#embed "../sluice_lambda/_handlers.py"
    , 0};
static const unsigned char python_conversions[] = {
#embed "../sluice_lambda/_conversions.py"
    , 0};
static const unsigned char python_finder[] = {
#embed "package.py"
    , 0};

static const struct {
    const char *name, *source;
} embedded[] = {
    {"_sluice_package", (const char *)python_finder},
    {"_sluice_streams", (const char *)python_streams},
    {"_sluice_tracebacks", (const char *)python_tracebacks},
    {"sluice_lambda._conversions", (const char *)python_conversions},
    {"sluice_lambda._coroutines", (const char *)python_coroutines},
    {"sluice_lambda._handlers", (const char *)python_handlers},
    {"sluice_lambda._queries", (const char *)python_queries},
    {"sluice_lambda._resources", (const char *)python_resources},
    {"sluice_lambda._timers", (const char *)python_timers},
};

static pthread_mutex_t starting = PTHREAD_MUTEX_INITIALIZER;
static bool started;
static pthread_key_t thread_states;
static PyObject *prelude; /* the module sluice_lambda */

static struct {
    PyObject *variables; /* of the module sys */
    PyObject *names[2], *own[2];
} streams;

static __thread struct lambda *beginning;        /* while its text is run for the first time */
static __thread const struct lambda *lambda_now; /* whose code this thread is loading or running */
static __thread struct sluice_context *context_now;
static __thread bool printed; /* since the last flush */

/* --- What the prelude calls ----------------------------------------------------------------------------------------
 */

static int run(struct sluice_context *context, const struct sluice_event *event, void *closure);
static int run_batch(struct sluice_context *context, const struct sluice_event *const *events, size_t count,
                     void *closure);

static PyObject *prelude_watch(PyObject *module, PyObject *arguments)
{
    int kind, batch;
    const char *pattern;
    PyObject *function;
    (void)module;
    if (!PyArg_ParseTuple(arguments, "isOp", &kind, &pattern, &function, &batch))
        return NULL;
    if (beginning == NULL)
        return PyErr_Format(PyExc_RuntimeError, "watches can be registered only while the lambda loads");
    if (!PyCallable_Check(function))
        return PyErr_Format(PyExc_TypeError, "expected a function, got %R", function);
    const struct sluice_host *host = beginning->host;
    struct watch *watch = PyMem_Calloc(1, sizeof(*watch));
    if (watch == NULL)
        return PyErr_NoMemory();
    *watch = (struct watch){.next = beginning->watches, .lambda = beginning, .function = Py_NewRef(function)};
    beginning->watches = watch;
    beginning->refused =
        batch ? host->watch_batch(host, kind, pattern, run_batch, watch) : host->watch(host, kind, pattern, run, watch);
    if (beginning->refused != 0)
        return PyErr_Format(PyExc_ValueError, "the store refuses to watch %s", pattern);
    Py_RETURN_NONE;
}

static PyObject *warm_up(PyObject *resource, PyObject *arguments)
{
    PyObject *loaded = PyObject_CallMethod(resource, "get", "(O)", PyTuple_GET_ITEM(arguments, 1));
    Py_XDECREF(loaded);
    return loaded == NULL ? NULL : Py_NewRef(Py_None);
}

/* Resource.__init__: one that is made with a key while the lambda loads gets a warm-up, if the store has them. */
static int resource_declare(PyObject *resource, PyObject *arguments, PyObject *names)
{
    static PyMethodDef method = {"warm_up", warm_up, METH_VARARGS, NULL};
    PyObject *key = PyTuple_GET_ITEM(arguments, 0);
    (void)names;
    if (beginning == NULL || key == Py_None)
        return 0;
    const char *text = PyUnicode_AsUTF8(key);
    PyObject *function = text == NULL ? NULL : PyCFunction_New(&method, resource);
    struct watch *watch = function == NULL ? NULL : PyMem_Calloc(1, sizeof(*watch));
    if (watch == NULL) {
        Py_XDECREF(function);
        (void)PyErr_NoMemory();
        return -1;
    }
    *watch = (struct watch){.next = beginning->watches, .lambda = beginning, .function = function};
    beginning->watches = watch;
    (void)beginning->host->watch(beginning->host, SLUICE_WARM_UP, text, run, watch);
    return 0;
}

static PyObject *prelude_timed(PyObject *module, PyObject *arguments)
{
    PyObject *what, *function;
    (void)module;
    if (!PyArg_ParseTuple(arguments, "O!O", &PyTuple_Type, &what, &function))
        return NULL;
    if (beginning == NULL)
        return PyErr_Format(PyExc_RuntimeError, "handlers can be registered only while the lambda loads");
    struct watch *watch = PyMem_Calloc(1, sizeof(*watch));
    if (watch == NULL)
        return PyErr_NoMemory();
    *watch = (struct watch){.next = beginning->watches, .lambda = beginning, .function = Py_NewRef(function)};
    beginning->watches = watch;
    beginning->refused = python_timed_register(beginning->host, what, run, watch);
    if (beginning->refused != 0)
        return PyErr_Format(PyExc_ValueError, "the store refuses this timer, window or fan-in");
    return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

static int apply(struct sluice_context *context, const struct sluice_delta *delta, void *closure);
static int diff(struct sluice_context *context, const struct sluice_delta *delta, void *closure);

static PyObject *prelude_deltas(PyObject *module, PyObject *arguments)
{
    PyObject *applies, *differs;
    (void)module;
    if (!PyArg_ParseTuple(arguments, "OO", &applies, &differs))
        return NULL;
    if (beginning == NULL)
        return PyErr_Format(PyExc_RuntimeError, "a delta codec can be registered only while the lambda loads");
    if (!PyCallable_Check(applies) || (differs != Py_None && !PyCallable_Check(differs)))
        return PyErr_Format(PyExc_TypeError, "expected functions, got %R and %R", applies, differs);
    const struct sluice_host *host = beginning->host;
    beginning->refused = host->deltas(host, apply, differs == Py_None ? NULL : diff, beginning);
    if (beginning->refused != 0)
        return PyErr_Format(PyExc_ValueError, "the store refuses a delta codec");
    beginning->apply = Py_NewRef(applies);
    beginning->diff = Py_NewRef(differs);
    Py_RETURN_NONE;
}

static PyObject *prelude_config(PyObject *module, PyObject *none)
{
    (void)module;
    (void)none;
    if (beginning == NULL)
        return PyErr_Format(PyExc_RuntimeError, "config() works only while the lambda loads; call it at module level");
    return PyUnicode_FromString(beginning->config);
}

static PyObject *prelude_current(PyObject *module, PyObject *none)
{
    (void)module;
    (void)none;
    printed = true;
    return Py_NewRef(lambda_now != NULL ? lambda_now->log : Py_None);
}

static PyObject *prelude_print(PyObject *module, PyObject *arguments)
{
    PyObject *log;
    const char *line;
    (void)module;
    if (!PyArg_ParseTuple(arguments, "O!y", &PyCapsule_Type, &log, &line))
        return NULL;
    const struct sluice_host *host = PyCapsule_GetContext(log);
    if (host != NULL)
        host->print(host, "%s", line);
    Py_RETURN_NONE;
}

static PyObject *prelude_extend_deadline(PyObject *module, PyObject *nanoseconds)
{
    (void)module;
    const uint64_t duration_ns = PyLong_AsUnsignedLongLong(nanoseconds);
    if (PyErr_Occurred() != NULL)
        return NULL;
    return PyBool_FromLong(context_now != NULL && python_run_extend(lambda_now->host, context_now, duration_ns));
}

static PyObject *module_create(const char *name, const char *file, const char *text)
{
    PyObject *code = Py_CompileString(text, file, Py_file_input);
    PyObject *module = code == NULL ? NULL : PyImport_ExecCodeModule(name, code);
    Py_XDECREF(code);
    return module;
}

static PyObject *prelude_embedded(PyObject *module, PyObject *name_object)
{
    (void)module;
    const char *name = PyUnicode_AsUTF8(name_object);
    if (name == NULL)
        return NULL;
    for (size_t i = 0; i < sizeof(embedded) / sizeof(embedded[0]); i++)
        if (strcmp(name, embedded[i].name) == 0)
            return module_create(name, name, embedded[i].source);
    return PyErr_Format(PyExc_ImportError, "the runtime has no module %s", name);
}

/* Adds the methods that are written in Python to Context, which Python code cannot change. */
static PyObject *prelude_extend(PyObject *module, PyObject *name_object)
{
    PyObject *made = prelude_embedded(module, name_object);
    PyObject *methods = made == NULL ? NULL : PyObject_GetAttrString(made, "METHODS");
    if (methods == NULL || PyDict_Update(python_context_type.tp_dict, methods) != 0)
        Py_CLEAR(made);
    PyType_Modified(&python_context_type);
    Py_XDECREF(methods);
    return made;
}

static PyMethodDef prelude_calls[] = {
    {"_watch", prelude_watch, METH_VARARGS, NULL},
    {"_deltas", prelude_deltas, METH_VARARGS, NULL},
    {"_config", prelude_config, METH_NOARGS, NULL},
    {"_current", prelude_current, METH_NOARGS, NULL},
    {"_print", prelude_print, METH_VARARGS, NULL},
    {"_extend", prelude_extend, METH_O, NULL},
    {"_package_source", python_package_source, METH_O, NULL},
    {"_time_left", python_time_left, METH_NOARGS, NULL},
    {"_extend_deadline", prelude_extend_deadline, METH_O, NULL},
    {"_timed", prelude_timed, METH_VARARGS, NULL},
    {"_embedded", prelude_embedded, METH_O, NULL},
    {0},
};
static PyModuleDef prelude_module = {PyModuleDef_HEAD_INIT, .m_name = "_sluice_lambda", .m_size = -1,
                                     .m_methods = prelude_calls};

PyObject *python_prelude_call(const char *function, PyObject *first, PyObject *second)
{
    return PyObject_CallMethod(prelude, function, second != NULL ? "OO" : "(O)", first, second);
}

static PyObject *prelude_create(void)
{
    python_resource_type.tp_init = resource_declare;
    PyObject *module = python_types_ready() ? PyModule_Create(&prelude_module) : NULL;
    python_deadline = PyErr_NewExceptionWithDoc("sluice_lambda.Deadline", "Raised in a run that takes too long.",
                                                PyExc_BaseException, NULL);
    if (module == NULL || python_deadline == NULL || PyModule_AddObjectRef(module, "Deadline", python_deadline) != 0 ||
        PyModule_AddObjectRef(module, "Object", (PyObject *)&python_object_type) != 0 ||
        PyModule_AddType(module, &python_resource_type) != 0 ||
        PyModule_AddObjectRef(module, "Context", (PyObject *)&python_context_type) != 0)
        Py_CLEAR(module);
    return module;
}

/* --- Threads --------------------------------------------------------------------------------------------------------
 */

static void thread_leaves(void *state)
{
    if (state == &started)
        return; /* the interpreter's first thread is its own */
    PyEval_RestoreThread(state);
    PyThreadState_Clear(state);
    PyThreadState_DeleteCurrent();
}

/* Takes the lock. What Python knows of a thread is kept for its next run. */
static PyGILState_STATE enter(void)
{
    PyGILState_STATE state = PyGILState_Ensure();
    if (pthread_getspecific(thread_states) == NULL) {
        pthread_setspecific(thread_states, PyThreadState_Get());
        (void)PyGILState_Ensure(); /* given back by thread_leaves */
    }
    return state;
}

/* --- Start ----------------------------------------------------------------------------------------------------------
 */

/* What this function of the prelude's says of the exception that is set, which is cleared; a new reference, NULL when
 * there are no words to be had. */
static PyObject *explain(const char *function)
{
    PyObject *type, *value, *trace;
    PyErr_Fetch(&type, &value, &trace);
    PyErr_NormalizeException(&type, &value, &trace);
    if (trace != NULL)
        PyException_SetTraceback(value, trace);
    PyObject *words = value == NULL ? NULL : PyObject_CallMethod(prelude, function, "O", value);
    Py_XDECREF(type);
    Py_XDECREF(value);
    Py_XDECREF(trace);
    PyErr_Clear();
    return words;
}

static const char *text_of(PyObject *words)
{
    const char *text = words == NULL ? NULL : PyUnicode_AsUTF8(words);
    PyErr_Clear();
    return text == NULL ? "an exception that can't be shown" : text;
}

static bool streams_remember(void)
{
    static const char *const names[] = {"stdout", "stderr"};
    PyObject *sys = PyImport_ImportModule("sys");
    if (sys == NULL)
        return false;
    streams.variables = PyModule_GetDict(sys);
    for (size_t i = 0; i < 2; i++) {
        streams.names[i] = PyUnicode_InternFromString(names[i]);
        streams.own[i] = Py_XNewRef(PySys_GetObject(names[i]));
    }
    return streams.names[0] != NULL && streams.names[1] != NULL;
}

static bool is_bundle(const struct sluice_host *host)
{
    return host->directory != NULL;
}

static bool interpreter_start(const struct sluice_host *host)
{
    PyConfig config;
    /* Modules in C expect the interpreter's symbols to be everybody's. */
    if (dlopen(PYTHON_LIBRARY, RTLD_NOW | RTLD_GLOBAL) == NULL) {
        host->error(host, "this node can't run Python: %s", dlerror());
        return false;
    }
    if (pthread_key_create(&thread_states, thread_leaves) != 0 ||
        PyImport_AppendInittab("_sluice_lambda", prelude_create) != 0) {
        host->error(host, "this node can't run Python: no memory");
        return false;
    }
    /* Nothing of the node's environment, signals or arguments. */
    PyPreConfig before;
    PyPreConfig_InitIsolatedConfig(&before);
    before.utf8_mode = 1;
#ifdef __SANITIZE_ADDRESS__
    before.allocator = PYMEM_ALLOCATOR_MALLOC; /* which the sanitizer sees into */
#endif
    PyStatus status = Py_PreInitialize(&before);
    PyConfig_InitIsolatedConfig(&config);
    config.write_bytecode = 0;
    config.site_import = !is_bundle(host) || host->packages == NULL; /* a bundle has its process to itself */
    if (!PyStatus_Exception(status))
        status = PyConfig_SetString(&config, &config.home, L"/usr");
    if (!PyStatus_Exception(status))
        status = Py_InitializeFromConfig(&config);
    PyConfig_Clear(&config);
    if (PyStatus_Exception(status)) {
        host->error(host, "this node can't run Python: %s", status.err_msg == NULL ? "it ends" : status.err_msg);
        return false;
    }
    prelude = module_create("sluice_lambda", "sluice_lambda.py", (const char *)python_prelude);
    bool good = prelude != NULL && streams_remember() && python_imports_observe() && python_deadlines_start();
    if (!good) {
        PyErr_Print();
        host->error(host, "this node can't run Python: the module sluice_lambda does not load");
    }
    pthread_setspecific(thread_states, &started);
    (void)PyEval_SaveThread();
    return good;
}

static bool interpreter_ready(const struct sluice_host *host)
{
    static bool failed; /* to start it twice would crash */
    pthread_mutex_lock(&starting);
    if (!started && !failed) {
        started = interpreter_start(host);
        failed = !started;
    } else if (failed) {
        host->error(host, "this node can't run Python: its interpreter did not start; its log says why");
    }
    pthread_mutex_unlock(&starting);
    return started;
}

/* --- A lambda -------------------------------------------------------------------------------------------------------
 */

/* A stream that a lambda has put in the place of ours may hold text without our knowledge. */
static bool streams_replaced(void)
{
    for (size_t i = 0; i < 2; i++)
        if (PyDict_GetItem(streams.variables, streams.names[i]) != streams.own[i])
            return true;
    return false;
}

/* Ends the calling thread's work for a lambda. No exception is set. */
static void leave_lambda(void)
{
    if (printed || streams_replaced()) {
        PyObject *done = PyObject_CallMethod(prelude, "_flush", NULL);
        Py_XDECREF(done);
        PyErr_Clear();
    }
    printed = false;
    lambda_now = NULL;
    context_now = NULL;
}

/* Takes what a function returned (or NULL), and gives its final result: a coroutine is run to its end. */
static PyObject *finish(PyObject *result, uint64_t timeout_ns)
{
    if (result == NULL || result == Py_None)
        return result;
    const PyAsyncMethods *async = Py_TYPE(result)->tp_as_async;
    if ((async == NULL || async->am_await == NULL) && !PyGen_Check(result) && !PyAsyncGen_CheckExact(result))
        return result;
    PyObject *finished = PyObject_CallMethod(prelude, "_finish", "Od", result, (double)timeout_ns / 1e9);
    Py_DECREF(result);
    return finished;
}

static PyObject *event_list_create(const struct sluice_event *const *events, size_t count, struct memory *memory)
{
    PyObject *list = PyList_New((Py_ssize_t)count);
    for (size_t i = 0; list != NULL && i < count; i++) {
        PyObject *event = python_event_create(events[i], memory);
        if (event == NULL)
            Py_CLEAR(list);
        else
            PyList_SET_ITEM(list, (Py_ssize_t)i, event);
    }
    return list;
}

/* With a `count` of 0 the function gets the first event itself, and otherwise a list. */
static int run_batch(struct sluice_context *context, const struct sluice_event *const *events, size_t count,
                     void *closure)
{
    const struct sluice_event *event = events[0];
    const struct watch *watch = closure;
    const struct sluice_host *host = watch->lambda->host;
    PyGILState_STATE state = enter();
    struct python_run self;
    PyObject *result = NULL, *object = NULL, *view = NULL;
    struct memory *memory = memory_create(host, context);
    lambda_now = watch->lambda;
    context_now = context;
    if (memory != NULL) {
        object = count == 0 ? python_event_create(event, memory) : event_list_create(events, count, memory);
        view = python_context_create(host, context, memory);
    }
    if (object != NULL && view != NULL) {
        PyObject *arguments[] = {object, view};
        ((struct context *)view)->event = event;
        ((struct context *)view)->cut_ns = events[count > 0 ? count - 1 : 0]->object.time_ns;
        const uint64_t timeout_ns = event->timeout_ns;
        python_run_begin(&self, timeout_ns);
        self.host = host;
        self.context = context;
        result = finish(PyObject_Vectorcall(watch->function, arguments, 2, NULL), timeout_ns);
        python_run_end(&self);
    }
    bool good = result != NULL;
    if (!good) {
        PyObject *words = explain("_explain");
        host->fail(context, "%s", text_of(words));
        Py_XDECREF(words);
    }
    leave_lambda();
    Py_XDECREF(result);
    Py_XDECREF(object);
    if (view != NULL)
        python_context_end(view);
    Py_XDECREF(view);
    if (memory != NULL)
        memory_end(memory);
    PyGILState_Release(state);
    return good ? 0 : 1;
}

static int run(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    return run_batch(context, &event, 0, closure);
}

/* In a process of its own, which is killed at the deadline. */
static int code(const struct lambda *self, PyObject *function, struct sluice_context *context,
                const struct sluice_delta *delta)
{
    const struct sluice_host *host = self->host;
    PyGILState_STATE state = enter();
    PyObject *value = python_view_create(delta->value, delta->value_size);
    PyObject *other = value == NULL ? NULL : python_view_create(delta->other, delta->other_size);
    PyObject *made = NULL;
    Py_buffer bytes;
    bool good = false;
    lambda_now = self;
    context_now = context;
    if (other != NULL)
        made = finish(PyObject_CallFunctionObjArgs(function, value, other, NULL), 0);
    if (made != NULL && python_bytes_borrow(made, &bytes)) {
        good = host->give(context, bytes.buf, (uint64_t)bytes.len) == 0;
        if (!good)
            PyErr_Format(PyExc_ValueError, "%zd bytes are more than an object may have", bytes.len);
        PyBuffer_Release(&bytes);
    }
    if (!good) {
        PyObject *words = explain("_refuse");
        host->fail(context, "%s", text_of(words));
        Py_XDECREF(words);
    }
    leave_lambda();
    Py_XDECREF(made);
    Py_XDECREF(other);
    Py_XDECREF(value);
    PyGILState_Release(state);
    return good ? 0 : 1;
}

static int apply(struct sluice_context *context, const struct sluice_delta *delta, void *closure)
{
    const struct lambda *self = closure;
    return code(self, self->apply, context, delta);
}

static int diff(struct sluice_context *context, const struct sluice_delta *delta, void *closure)
{
    const struct lambda *self = closure;
    return code(self, self->diff, context, delta);
}

static void lambda_free(struct lambda *self)
{
    while (self->watches != NULL) {
        struct watch *watch = self->watches;
        self->watches = watch->next;
        Py_DECREF(watch->function);
        PyMem_Free(watch);
    }
    Py_XDECREF(self->apply);
    Py_XDECREF(self->diff);
    if (self->module != NULL) {
        PyObject *done = PyObject_CallMethod(prelude, "_end", "OO", self->module, self->log);
        if (done == NULL)
            PyErr_Clear();
        Py_XDECREF(done);
        Py_DECREF(self->module);
    }
    (void)PyCapsule_SetContext(self->log, NULL);
    Py_DECREF(self->log);
    PyMem_Free(self);
}

/* Runs the lambda's text, and gives its module. */
static PyObject *begin(const struct sluice_host *host)
{
    if (!is_bundle(host))
        return PyObject_CallMethod(prelude, "_begin", "s#", host->source, (Py_ssize_t)host->source_size);
    PyObject *loader = module_create("_sluice_bundle", "_sluice_bundle", (const char *)python_bundle);
    PyObject *module =
        loader == NULL ? NULL
                       : PyObject_CallMethod(loader, "prepare", "ssz", host->directory, host->entry, host->packages);
    Py_XDECREF(loader);
    return module == NULL ? NULL : PyObject_CallMethod(prelude, "_begin_bundle", "Ns", module, host->directory);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **out)
{
    if (host->size <= offsetof(struct sluice_host, for_event)) {
        host->error(host, "this node is older than 0.7.0: restart it with the release that is installed");
        return 1;
    }
    if (host->source == NULL) {
        host->error(host, "this is the Python adapter, not a lambda: upload your Python source instead");
        return 1;
    }
    if (!interpreter_ready(host))
        return 1;
    PyGILState_STATE state = enter();
    int result = 1;
    struct lambda *self = PyMem_Calloc(1, sizeof(*self));
    PyObject *log = self == NULL ? NULL : PyCapsule_New(self, LOG_CAPSULE, NULL);
    if (log == NULL) {
        PyErr_Clear();
        PyMem_Free(self);
    } else {
        *self = (struct lambda){.host = host, .config = config_json, .log = log};
        (void)PyCapsule_SetContext(log, (void *)(uintptr_t)host);
        lambda_now = beginning = self;
        self->module = begin(host);
        beginning = NULL;
        self->config = NULL;
        if (self->module != NULL)
            result = 0;
        else if (self->refused != 0)
            PyErr_Clear();
        else {
            PyObject *words = explain("_explain");
            host->error(host, "%s", text_of(words));
            Py_XDECREF(words);
        }
        leave_lambda();
        if (result != 0)
            lambda_free(self);
        else
            *out = self;
    }
    PyGILState_Release(state);
    return result;
}

void sluice_lambda_shutdown(void *state)
{
    PyGILState_STATE lock = enter();
    lambda_free(state);
    PyGILState_Release(lock);
}
