%% A node of distributed Erlang, with the commands and the work of sides/node.mjs.
%%
%% OTP has no sharding. So a hash of the id picks the node, whose region process starts a gen_server for each id, and
%% nothing moves when the nodes change.
-module(race).
-behaviour(gen_server).
-export([main/0, init/1, handle_call/3, handle_cast/2]).
-export([start_link/0, register_node/3, listen_port_please/2, port_please/2, address_please/3]).

-define(TIMEOUT_MS, 20000).
-define(UNLIMITED, 1 bsl 40).
%% Erlang's efficiency guide recommends these for a process that gets many messages.
-define(BUSY, [{message_queue_data, off_heap}, {min_heap_size, 20000}]).

%% ---- commands ----

main() ->
    [Seed] = init:get_plain_arguments(),
    true = net_kernel:connect_node(list_to_atom("n" ++ Seed ++ "@127.0.0.1")),
    persistent_term:put(pid, list_to_integer(os:getpid())),
    serve(true).

serve(Reply) ->
    io:format("@~s~n", [json(Reply)]),
    case io:get_line("") of
        eof -> halt();
        Line ->
            [Name | Words] = string:lexemes(Line, " \n"),
            serve(run(Name, [list_to_integer(Word) || Word <- Words]))
    end.

json(Map) when is_map(Map) ->
    ["{", lists:join(",", [io_lib:format("\"~s\":~p", [Key, Value]) || {Key, Value} <- maps:to_list(Map)]), "}"];
json(Value) -> io_lib:format("~p", [Value]).

run("members", []) -> 1 + length(nodes());
run("host", []) ->
    persistent_term:put(nodes, list_to_tuple(lists:sort([node() | nodes()]))),
    register(region, spawn_opt(fun() -> region(ets:new(carts, [])) end, [link | ?BUSY]));
run("offer", []) -> register(sink, sink());
run("heap", []) ->
    lists:foreach(fun erlang:garbage_collect/1, processes()),
    erlang:memory(total);
run("tell", [Ms]) -> stream(sink(), fun(I) -> {add, I} end, Ms);
run("remoteTell", [Ms]) ->
    stream(erpc:call(hd(nodes()), erlang, whereis, [sink]), fun(I) -> {note, order(I)} end, Ms);
run("pingPong", [Ms]) ->
    Began = now_ms(),
    gen_server:cast(sink(), {ball, 0, sink(), {Began + Ms, self()}}),
    receive {hits, Hits} -> #{ops => Hits, ms => now_ms() - Began} after Ms + ?TIMEOUT_MS -> error(timeout) end;
run("localAsk", [Ms]) ->
    {Sink, Hundred} = {sink(), lists:seq(0, 99)},
    Ask = fun(Plus) -> Plus = gen_server:call(Sink, {get, Plus}) end,
    {#{ops := Ops} = Result, _} = load(1, Ms, ?UNLIMITED, fun(_, _) -> lists:foreach(Ask, Hundred) end),
    Result#{ops := Ops * 100};
run("pick", [Home, Among]) ->
    {_, Ids} = load(32, ?UNLIMITED, Among, fun(I, _) ->
        Id = text(<<"cart-">>, I),
        case place(Id, I) of {_, Home} -> Id; _ -> ok end
    end),
    persistent_term:put(picked, list_to_tuple(Ids)),
    length(Ids);
run("ask", [Lanes, Ms]) ->
    {Picked, Own} = {persistent_term:get(picked), persistent_term:get(pid)},
    {Result, Took} = load(Lanes, Ms, ?UNLIMITED, fun(I, At) ->
        {_, Pid} = place(element(1 + I rem tuple_size(Picked), Picked), I),
        true = Pid =/= Own,
        case Lanes of 1 -> (now_ms() - At) * 1000; _ -> ok end
    end),
    with_quantiles(Result, lists:sort(Took));
run("cold", [Count]) ->
    Prefix = [text(<<"new-">>, erlang:unique_integer([positive])), $-],
    element(1, load(256, ?UNLIMITED, Count, fun(I, _) -> {1, _} = place(text(Prefix, I), I), ok end)).

%% ---- actors ----

%% Sinks, players and carts keep one number each.
init(Number) -> {ok, Number}.

handle_call({get, Plus}, _, Sum) -> {reply, Sum + Plus, Sum}.

handle_cast({add, Amount}, Sum) -> {noreply, Sum + Amount};
handle_cast({note, #{seq := Seq, items := [_, #{count := Count}]}}, Sum) -> {noreply, Sum + Seq * Count};
handle_cast({flush, Batch, ReplyTo}, Sum) ->
    ReplyTo ! {flushed, Batch, Sum},
    {noreply, 0};
handle_cast({ball, Hits, From, {EndsAt, Referee} = Match}, Seen) ->
    Seen = Hits bsr 1,
    case Hits rem 1024 =:= 1023 andalso now_ms() >= EndsAt of
        true -> Referee ! {hits, Hits};
        false -> gen_server:cast(From, {ball, Hits + 1, self(), Match})
    end,
    {noreply, Seen + 1};
handle_cast({place, #{seq := Seq}, ReplyTo}, Count) ->
    ReplyTo ! {ReplyTo, Seq, Count + 1, persistent_term:get(pid)},
    {noreply, Count + 1}.

sink() ->
    {ok, Pid} = gen_server:start_link(?MODULE, 0, [{spawn_opt, ?BUSY}]),
    Pid.

region(Carts) ->
    receive {Id, Message} -> gen_server:cast(cart(Carts, Id), Message) end,
    region(Carts).

cart(Carts, Id) ->
    case ets:lookup(Carts, Id) of
        [{_, Pid}] -> Pid;
        [] ->
            %% Unlike start_link, this does not make the region wait for the start.
            Pid = proc_lib:spawn_link(fun() -> gen_server:enter_loop(?MODULE, [], 0) end),
            ets:insert(Carts, {Id, Pid}),
            Pid
    end.

%% ---- load ----

%% A request with an alias and a timeout. gen_server:call would also send a monitor and its removal.
place(Id, Seq) ->
    Nodes = persistent_term:get(nodes),
    ReplyTo = alias([reply]),
    {region, element(1 + erlang:phash2(Id, tuple_size(Nodes)), Nodes)} ! {Id, {place, order(Seq), ReplyTo}},
    receive {ReplyTo, Seq, Count, Pid} -> {Count, Pid} after ?TIMEOUT_MS -> error(timeout) end.

%% Keeps four confirmed batches of 500 messages under way.
stream(To, Make, Ms) ->
    Began = now_ms(),
    Send = fun(Batch) ->
        tell_from(1, To, Make),
        gen_server:cast(To, {flush, Batch, self()}),
        Batch
    end,
    Wait = fun Wait(Sent) ->
        receive {flushed, Batch, Sum} ->
            125250 = Sum,
            case now_ms() - Began < Ms of
                true -> Wait(Send(Sent + 1));
                false when Batch < Sent -> Wait(Sent);
                false -> #{ops => Sent * 500, ms => now_ms() - Began}
            end
        after ?TIMEOUT_MS -> error(timeout) end
    end,
    Wait(lists:last([Send(Batch) || Batch <- [1, 2, 3, 4]])).

tell_from(501, _, _) -> ok;
tell_from(I, To, Make) ->
    gen_server:cast(To, Make(I)),
    tell_from(I + 1, To, Make).

%% Keeps Lanes calls in flight, for Ms or until there were Most. Also returns the calls' results other than `ok`.
load(Lanes, Ms, Most, Call) ->
    {Began, Counter, Parent} = {now_ms(), atomics:new(1, []), self()},
    Lane = fun Lane(Kept) ->
        At = now_ms(),
        case At - Began < Ms andalso atomics:add_get(Counter, 1, 1) of
            N when is_integer(N), N =< Most -> Lane(case Call(N - 1, At) of ok -> Kept; Value -> [Value | Kept] end);
            _ -> Parent ! {done, Kept}
        end
    end,
    Pids = [spawn_opt(fun() -> Lane([]) end, [link, {min_heap_size, 2000}]) || _ <- lists:seq(1, Lanes)],
    Values = lists:append([receive {done, Kept} -> Kept end || _ <- Pids]),
    {#{ops => min(Most, atomics:get(Counter, 1)), ms => now_ms() - Began}, Values}.

with_quantiles(Result, []) -> Result;
with_quantiles(Result, Sorted) ->
    At = fun(Share) -> lists:nth(1 + trunc(length(Sorted) * Share), Sorted) end,
    Result#{p50 => At(0.5), p99 => At(0.99)}.

order(Seq) ->
    #{seq => Seq,
      customer => #{id => text(<<"customer-">>, Seq rem 9973), country => <<"DE">>, member => Seq rem 2 =:= 0},
      items => [#{sku => text(<<"sku-">>, Seq rem 1009), count => 2, price => 19.99},
                #{sku => text(<<"sku-">>, Seq rem 503), count => 1, price => 4.5}],
      tags => [<<"web">>, <<"spring-sale">>]}.

text(Prefix, Number) -> iolist_to_binary([Prefix, integer_to_binary(Number)]).

now_ms() -> erlang:monotonic_time(nanosecond) / 1.0e6.

%% ---- in place of epmd: a node's name is `n` and its port ----

start_link() -> ignore.
register_node(_, _, _) -> {ok, 4}.
listen_port_please(Name, _) -> {ok, port_of(Name)}.
port_please(Name, _) -> {port, port_of(Name), 6}.
address_please(_, _, _) -> {ok, {127, 0, 0, 1}}.

port_of(Name) when is_atom(Name) -> port_of(atom_to_list(Name));
port_of([$n | Digits]) -> list_to_integer(Digits).
