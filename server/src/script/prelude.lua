-- Builds the environment of scripts, and returns it with the function that runs one.
-- `host` has `unpack.lua`, and the functions that are written in Rust. Those return an error, and do not raise it.
local host = ...
local guarded = {}

local function refuse_write()
    error("Attempt to modify a readonly table", 2)
end

local function read_only(content)
    local view = setmetatable({}, { __index = content, __newindex = refuse_write, __metatable = false })
    guarded[#guarded + 1] = view
    return view
end

-- The state of the running script.
local dispatch, protocol, is_out_of_memory, is_raised

-- A script must not go on after it has run out of memory. In Rust, that error is a userdata.
local function stop_without_memory(problem)
    is_out_of_memory = is_out_of_memory
        or type(problem) == "userdata" and problem ~= host.null
        or problem == "not enough memory"
    if is_out_of_memory then
        error("not enough memory", 0)
    end
end

local function caught(is_ok, ...)
    if is_ok then
        return true, ...
    end
    local problem = ...
    stop_without_memory(problem)
    return false, type(problem) == "table" and rawget(problem, "err") or problem
end

local function resumed(is_ok, ...)
    if is_ok then
        return ...
    end
    stop_without_memory(...)
    error((...), 0)
end

-- Lua's own `wrap` puts a position in front of each error, which would hide a lack of memory.
local function wrap(body)
    local thread = coroutine.create(body)
    return function(...) return resumed(coroutine.resume(thread, ...)) end
end

local function raising(host_function)
    return function(argument)
        local result, problem = host_function(argument)
        if problem then
            error(problem, 2)
        end
        return result
    end
end

local redis = {
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
    REDIS_VERSION = host.version, REDIS_VERSION_NUM = 0x070200,
    sha1hex = host.sha1,
}

function redis.pcall(...)
    return dispatch(protocol, select("#", ...), { ... })
end

function redis.call(...)
    local reply = dispatch(protocol, select("#", ...), { ... })
    if type(reply) == "table" and reply.err then
        error(reply)
    end
    return reply
end

function redis.error_reply(text)
    text = text:gsub("^%-", "")
    return { err = text:find(" ", 1, true) and text or "ERR " .. text }
end

function redis.status_reply(text)
    return { ok = text }
end

function redis.setresp(version)
    if version ~= 2 and version ~= 3 then
        error("RESP version must be 2 or 3.", 2)
    end
    protocol = version
end

function redis.replicate_commands()
    return true
end

function redis.set_repl(mode)
    if mode ~= redis.REPL_ALL then
        error("Quorate replicates every write", 2)
    end
end

-- A script may run several times, and only one run counts. So its lines would mislead.
function redis.log() end

local globals = setmetatable({}, {
    __index = function(_, name)
        error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
    end,
})
local environment = read_only(globals)

for name in ([[assert collectgarbage error gcinfo getmetatable ipairs next pairs rawequal rawget rawset select
    setmetatable tonumber tostring type _VERSION]]):gmatch("%S+") do
    globals[name] = _G[name]
end
getmetatable("").__metatable = false
globals._G = environment
globals.unpack = host.unpack
globals.string, globals.table, globals.math = read_only(string), read_only(table), read_only(math)
globals.redis, globals.server = read_only(redis), read_only(redis)
globals.cjson = read_only({ encode = raising(host.encode), decode = raising(host.decode), null = host.null })
globals.coroutine = read_only({
    create = coroutine.create, running = coroutine.running, status = coroutine.status,
    wrap = wrap, yield = coroutine.yield,
    resume = function(...) return caught(coroutine.resume(...)) end,
})

function globals.pcall(...)
    return caught(pcall(...))
end

function globals.xpcall(...)
    return caught(xpcall(...))
end

function globals.loadstring(source, name)
    if tostring(source):byte() == 27 then
        return nil, "attempt to load a binary chunk"
    end
    local chunk, problem = loadstring(source, name)
    return chunk and setfenv(chunk, environment), problem
end

math.randomseed(host.seed)

-- Lua calls this for every error but a lack of memory. It adds a code, so no other error looks like that.
local function describe(problem)
    local source = host.source()
    is_raised = source == error or source == assert
    local text = "ERR unknown error"
    if type(problem) == "userdata" and problem ~= host.null then
        return problem
    elseif type(problem) ~= "table" then
        text = "ERR " .. tostring(problem)
    elseif type(rawget(problem, "err")) == "string" then
        text = problem.err
    end
    local line = host.line()
    return line and text .. " script: on @user_script:" .. line .. "." or text
end

-- Returns whether the script has succeeded, its result or its error, the protocol that it has chosen, and
-- whether the script itself has raised the error.
local function run(script, call, keys, arguments)
    dispatch, protocol, is_out_of_memory, is_raised = call, 2, false, false
    globals.KEYS, globals.ARGV = keys, arguments
    local is_ok, result = xpcall(script, describe)
    globals.KEYS, globals.ARGV, dispatch = nil, nil, nil
    -- `rawset` passes the guards. What it has written must not reach the next script.
    for _, view in ipairs(guarded) do
        for name in next, view do
            rawset(view, name, nil)
        end
    end
    if is_out_of_memory or not is_ok and (type(result) ~= "string" or result == "not enough memory") then
        return false, nil, protocol, false
    end
    return is_ok, result, protocol, is_raised
end

return environment, run
