-- wrk's script for consul_api.py. Arguments: workload, a name for this run, keys, bytes of a value, sessions.
local threads = {}

function setup(thread)
  table.insert(threads, thread)
  thread:set("number", #threads)
end

function init(args)
  local work, run, keys, bytes = args[1], args[2], tonumber(args[3]), tonumber(args[4])
  local sent = 0
  good, bad = 0, 0
  math.randomseed(number)

  -- No value repeats, because a put of the current value need not write.
  local function value()
    sent = sent + 1
    local unique = run .. "-" .. number .. "-" .. sent
    return unique .. string.rep("x", bytes - #unique)
  end
  local function any_key() return "/v1/kv/keys/" .. math.random(0, keys - 1) end

  next_request = ({
    ["get"] = function() return wrk.format("GET", any_key() .. "?consistent") end,
    ["get-default"] = function() return wrk.format("GET", any_key()) end,
    ["put"] = function() return wrk.format("PUT", any_key(), nil, value()) end,
    ["lock"] = function()
      local verb = good % 2 == 0 and "?acquire=" or "?release="
      return wrk.format("PUT", "/v1/kv/locks/" .. run .. "/" .. number .. verb .. args[4 + number], nil, value())
    end,
  })[work]
  expected = work:find("^get") and '"Value":"' or "true"
end

function request() return next_request() end

function response(status, _, body)
  if status == 200 and body:find(expected, 1, true) then good = good + 1 else bad = bad + 1 end
end

function done(summary, latency)
  local errors = summary.errors
  local succeeded, failed = 0, errors.connect + errors.read + errors.write + errors.timeout
  for _, thread in ipairs(threads) do
    succeeded, failed = succeeded + thread:get("good"), failed + thread:get("bad")
  end
  print(succeeded, failed, summary.duration, latency:percentile(50), latency:percentile(99))
end
