-- Returns `unpack` for scripts. Lua 5.1.5 counts the results in a C `int`, and an optimising compiler drops its
-- test for an overflow (CVE-2025-46817). So Lua's own `unpack` gets only ranges that are known to fit on its stack.
-- `callee` returns the name by which the script has called this `unpack`, and whether as a method.
local callee = ...

-- Locals are faster than globals.
local select, type, unpack = select, type, unpack

-- `LUAI_MAXCSTACK`: the arguments and the results of a C function share so many slots.
local STACK_SLOTS = 8000

-- The `int` that Lua makes of an argument on x86-64. Nil if the argument is no number.
local function position(argument, default)
    if argument == nil then
        return default
    end

    if type(argument) == "number" and argument % 1 == 0 and -2 ^ 31 <= argument and argument < 2 ^ 31 then
        return argument
    end

    local number = tonumber(argument)
    if number == nil then
        return nil
    end

    -- NaN fails this test too.
    local fits_64_bits = math.abs(number) < 2 ^ 63
    if not fits_64_bits then
        return 0
    end

    local whole = math.modf(number)
    local low_bits = whole % 2 ^ 32
    return low_bits < 2 ^ 31 and low_bits or low_bits - 2 ^ 32
end

-- Lua's error for a wrong argument, as if the script had called Lua's own `unpack`.
local function as_called(problem, name, is_method)
    local number, reason = problem:match("^bad argument #(%d) to '%?' (.*)$")
    if number == nil then
        return problem
    end

    -- The object of a method does not count as an argument.
    local counted = is_method and number - 1 or number
    if counted == 0 then
        return "calling '" .. name .. "' on bad self " .. reason
    end
    return "bad argument #" .. counted .. " to '" .. name .. "' " .. reason
end

return function(...)
    local list, first, last = ...
    local count = select("#", ...)
    local is_table = type(list) == "table"

    -- The usual call.
    if is_table and count == 1 and #list < STACK_SLOTS then
        return unpack(list)
    end

    local from = position(first, 1)
    local to = is_table and position(last, #list)
    if not (from and to) then
        -- Lua refuses such arguments before it looks at the range.
        local _, problem = pcall(unpack, ...)
        error(as_called(problem, callee()), 2)
    end

    local results = to - from + 1
    if results > 0 and count + results > STACK_SLOTS then
        error("too many results to unpack", 2)
    end

    -- Lua gets the checked numbers, because another processor may convert the arguments differently.
    -- A further argument would take the slot of a result.
    if last == nil then
        return unpack(list, from)
    end
    return unpack(list, from, to)
end
