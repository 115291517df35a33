%% The workloads of workloads.ts in Erlang.
%%
%% `erl ... -run savina main SIZE NAME:ACTORS:EACH:OPERATIONS ...` prints a line of JSON for each. The processes of a
%% workload stay for all its passes; the process that calls a pass waits for {done, Count}, what they have counted.
-module(savina).
-export([main/1]).

%% CPU milliseconds of the passes that warm up, and of those that count: as in sample.ts.
-define(WARM_UP, 1000).
-define(MEASURED, 300).

main([Size | Tasks]) ->
    lists:foreach(fun(Task) -> sample(Size, string:split(Task, ":", all)) end, Tasks),
    halt(0).

sample(_Size, ["idle", Count]) ->
    io:format("{\"name\":\"idle\",\"idle\":{\"bytes\":~p}}~n", [idle(list_to_integer(Count))]);
sample(Size, [Name, Actors, Each, Operations]) ->
    Sum = list_to_integer(Operations),
    case prepare(Name, list_to_integer(Actors), list_to_integer(Each)) of
        none ->
            io:format("{\"name\":~p,\"measured\":null}~n", [Name]);
        Pass ->
            {WarmUp, Measured} = case Size of "quick" -> {0, 0}; _ -> {?WARM_UP, ?MEASURED} end,
            passes(Pass, Sum, WarmUp),
            {Count, Cpu, Wall} = passes(Pass, Sum, Measured),
            io:format("{\"name\":~p,\"measured\":{\"operations\":~p,\"cpuSeconds\":~p,\"seconds\":~p}}~n",
                      [Name, Count, Cpu / 1000, Wall / 1000])
    end.

passes(Pass, Sum, Least) ->
    {Cpu, _} = statistics(runtime),
    passes(Pass, Sum, Least, 1, Cpu, erlang:monotonic_time(millisecond)).

passes(Pass, Sum, Least, Done, StartCpu, Start) ->
    Sum = Pass(),
    {Now, _} = statistics(runtime),
    case Now - StartCpu of
        Cpu when Cpu < Least -> passes(Pass, Sum, Least, Done + 1, StartCpu, Start);
        Cpu -> {Done * Sum, max(Cpu, 1), max(erlang:monotonic_time(millisecond) - Start, 1)}
    end.

done() -> receive {done, Count} -> Count end.

prepare("pingpong", _, Each) ->
    Main = self(),
    Pong = spawn(fun pong/0),
    Ping = spawn(fun() -> ping(Pong, Main, 0) end),
    fun() -> Ping ! {serve, Each}, done() end;
prepare("create", _, Each) ->
    Main = self(),
    %% Tens of thousands of messages wait while it spawns: off the heap, or each collection would look at them all.
    Parent = spawn_opt(fun() -> parent(Main, 0, 0) end, [{message_queue_data, off_heap}]),
    fun() -> Parent ! {spawn_all, Each}, done() end;
prepare("fanIn", Actors, Each) ->
    Main = self(),
    Items = Actors * Each,
    Sink = spawn(fun() -> sink(Main, Items, 0) end),
    Sources = [spawn(fun() -> source(Sink) end) || _ <- lists:seq(1, Actors)],
    fun() -> [Source ! {next, Each} || Source <- Sources], done() end;
prepare("ask", _, Each) ->
    Echo = spawn(fun() -> echo(0) end),
    fun() -> lockstep(Echo, Each), call(Echo, count) end;
prepare("asks", _, Each) ->
    Echo = spawn(fun() -> echo(0) end),
    fun() -> [in_flight(Echo, 1000) || _ <- lists:seq(1, Each div 1000)], call(Echo, count) end;
prepare(_, _, _) ->
    none.

ping(Pong, Main, Pongs) ->
    receive
        {serve, Rounds} -> Pong ! {ping, self(), Rounds}, ping(Pong, Main, 0);
        {pong, 0} -> Main ! {done, 2 * (Pongs + 1)}, ping(Pong, Main, 0);
        {pong, Left} -> Pong ! {ping, self(), Left}, ping(Pong, Main, Pongs + 1)
    end.

pong() -> receive {ping, From, Left} -> From ! {pong, Left - 1}, pong() end.

parent(Main, Left, Done) ->
    receive
        {spawn_all, Count} -> spawn_all(self(), Count), parent(Main, Count, 0);
        done when Done + 1 < Left -> parent(Main, Left, Done + 1);
        done -> Main ! {done, Done + 1}, parent(Main, 0, 0)
    end.

spawn_all(_, 0) -> ok;
spawn_all(Parent, Left) ->
    spawn(fun() -> receive {work, Number} -> Parent ! done_after(math:sin(Number)) end end) ! {work, Left},
    spawn_all(Parent, Left - 1).

done_after(_) -> done.

source(Sink) ->
    receive
        {next, 1} -> Sink ! {item, 1}, source(Sink);
        {next, Left} -> Sink ! {item, Left}, self() ! {next, Left - 1}, source(Sink)
    end.

sink(Main, Items, Count) ->
    receive
        {item, _} when Count + 1 < Items -> sink(Main, Items, Count + 1);
        {item, _} -> Main ! {done, 2 * (Count + 1)}, sink(Main, Items, 0)
    end.

%% A fresh reference right before the receive: the emulator then looks at messages after it only.
call(To, Request) ->
    Ref = make_ref(),
    To ! {self(), Ref, Request},
    receive {Ref, Answer} -> Answer end.

echo(Asked) ->
    receive
        {From, Ref, {echo, Value}} -> From ! {Ref, Value}, echo(Asked + 1);
        {From, Ref, count} -> From ! {Ref, Asked}, echo(0)
    end.

lockstep(_, 0) -> ok;
lockstep(Echo, Left) -> Left = call(Echo, {echo, Left}), lockstep(Echo, Left - 1).

in_flight(Echo, Count) ->
    Refs = [begin Ref = make_ref(), Echo ! {self(), Ref, {echo, Value}}, {Ref, Value} end || Value <- lists:seq(1, Count)],
    [receive {Ref, Value} -> ok end || {Ref, Value} <- Refs].

%% Bytes of memory per process that waits for its first message.
idle(Count) ->
    erlang:garbage_collect(),
    Before = erlang:memory(total),
    Processes = [spawn(fun() -> receive stop -> ok end end) || _ <- lists:seq(1, Count)],
    After = erlang:memory(total),
    [Process ! stop || Process <- Processes],
    % The list itself has two words per process.
    (After - Before) / Count - 16.
