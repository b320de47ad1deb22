// The Pekko side: the same commands and the same work as sides/node.mjs.
import com.fasterxml.jackson.databind.ObjectMapper;
import com.typesafe.config.ConfigFactory;
import java.io.*;
import java.lang.management.ManagementFactory;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.function.*;
import org.apache.pekko.actor.typed.*;
import org.apache.pekko.actor.typed.javadsl.*;
import org.apache.pekko.actor.typed.receptionist.*;
import org.apache.pekko.cluster.MemberStatus;
import org.apache.pekko.cluster.ddata.Key;
import org.apache.pekko.cluster.ddata.LWWMap;
import org.apache.pekko.cluster.ddata.LWWMapKey;
import org.apache.pekko.cluster.ddata.typed.javadsl.*;
import org.apache.pekko.cluster.sharding.typed.javadsl.*;
import org.apache.pekko.cluster.typed.Cluster;

public class Node {
  public interface Wire {}
  public record Customer(String id, String country, boolean member) {}
  public record Item(String sku, int count, double price) {}
  public record Order(long seq, Customer customer, List<Item> items, List<String> tags) implements Wire {}
  public record Note(Order order) implements Wire {}
  public record Add(long amount) implements Wire {}
  public record Flush(long batch, ActorRef<Flushed> replyTo) implements Wire {}
  public record Flushed(long batch, long sum) implements Wire {}
  public record Place(Order order, ActorRef<Placed> replyTo) implements Wire {}
  public record Placed(long seq, long count, long pid) implements Wire {}
  record Ball(long hits, ActorRef<Ball> from) {}

  static final Duration WAIT = Duration.ofSeconds(60);
  // On the stage of an ask a plain thenApply is async, and on two cores the JDK starts a thread for each.
  static final Executor AT_ONCE = Runnable::run;
  static final long PID = ProcessHandle.current().pid();
  static final ServiceKey<Wire> SINK = ServiceKey.create(Wire.class, "sink");
  static final EntityTypeKey<Place> CART = EntityTypeKey.create(Place.class, "cart");
  static final List<String> picked = new ArrayList<>();
  static final AtomicLong next = new AtomicLong();
  static final Map<String, Long> written = new HashMap<>();
  static ActorSystem<Void> system;
  static ClusterSharding sharding;

  static Order order(long seq) {
    return new Order(seq, new Customer("customer-" + seq % 9973, "DE", seq % 2 == 0),
        List.of(new Item("sku-" + seq % 1009, 2, 19.99), new Item("sku-" + seq % 503, 1, 4.5)),
        List.of("web", "spring-sale"));
  }

  static void check(boolean ok, String what) { if (!ok) throw new IllegalStateException(what); }
  static double now() { return System.nanoTime() / 1e6; }
  static <T> ActorRef<T> spawn(Behavior<T> b) { return system.systemActorOf(b, "a" + next.incrementAndGet(), Props.empty()); }
  static <T> T await(CompletionStage<T> stage) { return stage.toCompletableFuture().join(); }

  static Behavior<Wire> sink() {
    long[] sum = {0};
    return Behaviors.receiveMessage(m -> {
      if (m instanceof Add a) sum[0] += a.amount();
      else if (m instanceof Note n) sum[0] += n.order().seq() * n.order().items().get(1).count();
      else if (m instanceof Flush f) { f.replyTo().tell(new Flushed(f.batch(), sum[0])); sum[0] = 0; }
      return Behaviors.same();
    });
  }

  static Behavior<Place> cart() {
    long[] count = {0};
    return Behaviors.receiveMessage(m -> {
      m.replyTo().tell(new Placed(m.order().seq(), ++count[0], PID));
      return Behaviors.same();
    });
  }

  static Object stream(ActorRef<Wire> to, LongFunction<Wire> make, long ms) {
    var done = new CompletableFuture<Object>();
    spawn(Behaviors.<Flushed>setup(context -> {
      double start = now();
      long[] sent = {0};
      Runnable batch = () -> {
        for (int i = 1; i <= 500; i++) to.tell(make.apply(i));
        to.tell(new Flush(++sent[0], context.getSelf()));
      };
      for (int i = 0; i < 4; i++) batch.run();
      return Behaviors.receiveMessage(m -> {
        if (m.sum() != 125_250) done.completeExceptionally(new IllegalStateException("messages lost"));
        if (now() - start < ms) batch.run();
        if (m.batch() < sent[0]) return Behaviors.same();
        done.complete(Map.of("ops", sent[0] * 500, "ms", now() - start));
        return Behaviors.stopped();
      });
    }));
    return done.join();
  }

  static Object pingPong(long ms) {
    var done = new CompletableFuture<Object>();
    double start = now();
    Supplier<Behavior<Ball>> player = () -> {
      long[] seen = {0};
      return Behaviors.receive((context, ball) -> {
        if (ball.hits() / 2 != seen[0]++) done.completeExceptionally(new IllegalStateException("ball lost"));
        if (ball.hits() % 1024 == 1023 && now() - start >= ms) done.complete(Map.of("ops", ball.hits(), "ms", now() - start));
        else ball.from().tell(new Ball(ball.hits() + 1, context.getSelf()));
        return Behaviors.same();
      });
    };
    spawn(player.get()).tell(new Ball(0, spawn(player.get())));
    return done.join();
  }

  /** Keeps `lanes` calls in flight. The next one starts in the callback: no thread has to be woken for it. */
  static class Load {
    final AtomicLong started = new AtomicLong();
    final List<Double> took = new ArrayList<>();
    final double start = now();
    final long lanes, ms, most;
    final LongFunction<CompletionStage<?>> call;

    Load(long lanes, long ms, long most, LongFunction<CompletionStage<?>> call) {
      this.lanes = lanes; this.ms = ms; this.most = most; this.call = call;
    }

    void lane(CompletableFuture<Void> done) {
      for (long i; now() - start < ms && (i = started.getAndIncrement()) < most; ) {
        double at = now();
        var second = new AtomicBoolean(); // the second to arrive continues, so that the stack stays flat
        call.apply(i).whenComplete((r, e) -> {
          if (e != null) { done.completeExceptionally(e); return; }
          if (lanes == 1) took.add((now() - at) * 1000);
          if (second.getAndSet(true)) lane(done);
        });
        if (!second.getAndSet(true)) return;
      }
      done.complete(null);
    }

    Object run() {
      var all = new ArrayList<CompletableFuture<Void>>();
      for (int i = 0; i < lanes; i++) { all.add(new CompletableFuture<>()); lane(all.get(i)); }
      all.forEach(CompletableFuture::join);
      var result = new HashMap<String, Object>(Map.of("ops", Math.min(most, started.get()), "ms", now() - start));
      Collections.sort(took);
      if (lanes == 1) result.putAll(Map.of("p50", took.get(took.size() / 2), "p99", took.get(took.size() * 99 / 100)));
      return result;
    }
  }

  static CompletionStage<Placed> place(String id, long seq, Duration wait) {
    return sharding.entityRefFor(CART, id).<Placed>ask(r -> new Place(order(seq), r), wait)
        .thenApplyAsync(p -> { check(p.seq() == seq, "wrong answer"); return p; }, AT_ONCE);
  }

  static CompletionStage<Placed> insist(String id) {
    return place(id, 1, Duration.ofMillis(500)).exceptionallyCompose(e -> insist(id));
  }

  static Key<LWWMap<String, Order>> key(String name, long i) { return LWWMapKey.create(name + "-" + i); }

  static Object write(String name, String level, long lanes, long ms, long entries, long most) {
    var data = DistributedData.get(system);
    Replicator.WriteConsistency consistency =
        level.equals("local") ? Replicator.writeLocal() : new Replicator.WriteMajority(Duration.ofSeconds(10));
    return new Load(lanes, ms, most, ignored ->  {
      long seq = next.getAndIncrement(), slot = seq % entries;
      var value = order(seq);
      return AskPattern.<Replicator.Command, Replicator.UpdateResponse<LWWMap<String, Order>>>ask(data.replicator(),
          r -> new Replicator.Update<>(key(name, slot % (entries / 32)), LWWMap.<String, Order>create(), consistency, r, map -> {
            written.put("k" + slot, seq);
            return map.put(data.selfUniqueAddress(), "k" + slot, value);
          }), WAIT, system.scheduler())
          .thenAcceptAsync(r -> check(r instanceof Replicator.UpdateSuccess, "update failed"), AT_ONCE);
    }).run();
  }

  static Object held(String name, long entries) {
    long count = 0, sum = 0;
    for (int i = 0; i < entries / 32; i++) {
      var key = key(name, i);
      var reply = await(AskPattern.<Replicator.Command, Replicator.GetResponse<LWWMap<String, Order>>>ask(
          DistributedData.get(system).replicator(), r -> new Replicator.Get<>(key, Replicator.readLocal(), r), WAIT, system.scheduler()));
      if (reply instanceof Replicator.GetSuccess<LWWMap<String, Order>> found)
        for (var order : found.get(key).getEntries().values()) { count++; sum += order.seq(); }
    }
    return count + ":" + sum;
  }

  static Object command(String[] word) throws Exception {
    IntToLongFunction n = i -> Long.parseLong(word[i]);
    switch (word[0]) {
      case "jit": return ManagementFactory.getCompilationMXBean().getTotalCompilationTime();
      case "heap": System.gc(); return ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed();
      case "tell": return stream(spawn(sink()), Add::new, n.applyAsLong(1));
      case "pingPong": return pingPong(n.applyAsLong(1));
      case "members": {
        int up = 0;
        for (var member : Cluster.get(system).state().getMembers()) if (member.status() == MemberStatus.up()) up++;
        return up;
      }
      case "host":
        DistributedData.get(system).replicator();
        sharding = ClusterSharding.get(system);
        sharding.init(Entity.of(CART, entity -> cart()));
        return true;
      case "offer": system.receptionist().tell(Receptionist.register(SINK, spawn(sink()))); return true;
      case "remoteTell":
        for (;; Thread.sleep(50))
          for (var to : await(AskPattern.<Receptionist.Command, Receptionist.Listing>ask(system.receptionist(),
              r -> Receptionist.find(SINK, r), WAIT, system.scheduler())).getServiceInstances(SINK))
            return stream(to, i -> new Note(order(i)), n.applyAsLong(1));
      case "pick": {
        var found = new ConcurrentSkipListSet<String>();
        new Load(32, Long.MAX_VALUE, n.applyAsLong(2), i -> place("cart-" + i, i, WAIT)
            .thenAccept(p -> { if (p.pid() == n.applyAsLong(1)) found.add("cart-" + i); })).run();
        picked.clear();
        picked.addAll(found);
        return picked.size();
      }
      case "ask": return new Load(n.applyAsLong(1), n.applyAsLong(2), Long.MAX_VALUE, i ->
          place(picked.get((int) (i % picked.size())), i, WAIT).thenAccept(p -> check(p.pid() != PID, "entity is local"))).run();
      case "cold": {
        String prefix = "new-" + next.incrementAndGet() + "-";
        return new Load(256, Long.MAX_VALUE, n.applyAsLong(1), i ->
            place(prefix + i, i, WAIT).thenAccept(p -> check(p.count() == 1, "entity is not new"))).run();
      }
      case "insist":
        for (var answer : picked.stream().map(Node::insist).toList()) check(await(answer).pid() != n.applyAsLong(1), "the dead answered");
        return true;
      case "write": return write(word[1], word[2], n.applyAsLong(3), n.applyAsLong(4), n.applyAsLong(5), n.applyAsLong(6));
      case "written": {
        String digest = written.size() + ":" + written.values().stream().mapToLong(x -> x).sum();
        written.clear();
        return digest;
      }
      case "held": return held(word[1], n.applyAsLong(2));
      default: throw new IllegalArgumentException(word[0]);
    }
  }

  public static void main(String[] args) {
    try {
      String own = args.length == 0 ? "" : "pekko.actor.provider = cluster\npekko.remote.artery.canonical.port = " + args[0]
          + "\npekko.cluster.seed-nodes = [\"pekko://race@127.0.0.1:" + args[1] + "\"]";
      system = ActorSystem.create(Behaviors.empty(), "race", ConfigFactory.load(ConfigFactory.parseString(own).withFallback(ConfigFactory.defaultApplication())));
      while (args.length > 0 && Cluster.get(system).selfMember().status() != MemberStatus.up()) Thread.sleep(5);
      System.out.println("@true");
      var json = new ObjectMapper();
      var in = new BufferedReader(new InputStreamReader(System.in));
      for (String line; (line = in.readLine()) != null; ) System.out.println("@" + json.writeValueAsString(command(line.split(" "))));
      Runtime.getRuntime().halt(0);
    } catch (Throwable e) {
      System.err.println("Error: " + e);
      Runtime.getRuntime().halt(1);
    }
  }
}
