import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.EventsApi;
import org.openapitools.client.api.ProjectionsApi;
import org.openapitools.client.api.RunsApi;
import org.openapitools.client.api.TakeoverApi;
import org.openapitools.client.model.Envelope;
import org.openapitools.client.model.Event;
import org.openapitools.client.model.EventBatch;
import org.openapitools.client.model.Message;
import org.openapitools.client.model.NewRun;
import org.openapitools.client.model.Run;
import org.openapitools.client.model.Status;

/** Uses the node in RUNLOG_SERVER through a client that openapi-generator has generated: see clients.js. */
public final class Main {
  private static final long EPOCH = 1;

  private final EventsApi events;
  private final ProjectionsApi projections;
  private final RunsApi runs;
  private final TakeoverApi takeover;

  private Main(ApiClient client) {
    events = new EventsApi(client);
    projections = new ProjectionsApi(client);
    runs = new RunsApi(client);
    takeover = new TakeoverApi(client);
  }

  /** Fails with an exception if a result is wrong. */
  public static void main(String[] args) throws ApiException {
    Main program = new Main(Clients.of(System.getenv("RUNLOG_SERVER")));
    program.appendAndRead();
    program.interrupt();
    program.renewAndCancel();
    program.filterByMetadata();
  }

  private void appendAndRead() throws ApiException {
    String run = create(Map.of());
    Event text = event("TEXT_MESSAGE_CHUNK", Map.of("messageId", "m", "delta", "Grüße"));
    Event call = event("TOOL_CALL_CHUNK", Map.of("toolCallId", "c", "toolCallName", "pay", "parentMessageId", "m", "delta", "{}"));
    Event custom = event("CUSTOM", Map.of("name", "n", "value", Map.of("list", List.of("a", true))));
    equal(append(run, new EventBatch(text)), 2L);
    equal(append(run, new EventBatch(List.of(call, custom))), 4L);

    List<Envelope> page = events.getEvents(run, 1L, null, null, null, null, null, null, null, null, null, null, null, null, null).getEvents();
    equal(page.stream().map(Envelope::getEvent).toList(), List.of(text, call, custom));
    List<Message> messages = projections
        .getTranscript(run, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null)
        .getMessages();
    equal(messages.stream().map(message -> message.getContent().getString()).toList(), List.of("Hi", "Grüße"));
    equal(messages.get(1).getToolCalls().get(0).getFunction().getName(), "pay");
  }

  /** If the single event lost its outcome, the run would be completed. */
  private void interrupt() throws ApiException {
    String run = create(Map.of());
    Map<String, Object> outcome = Map.of("type", "interrupt", "interrupts", List.of(Map.of("id", "i", "reason", "approval")));
    append(run, new EventBatch(event("RUN_FINISHED", Map.of("outcome", outcome))));
    equal(statusOf(run), Status.WAITING);
  }

  /** These requests have no body. */
  private void renewAndCancel() throws ApiException {
    String run = create(Map.of());
    equal(takeover.renewLease(run, EPOCH, null).getEpoch(), EPOCH);
    runs.cancelRun(run, null);
    equal(takeover.renewLease(run, EPOCH, null).getCancelRequested(), true);
    append(run, new EventBatch(event("RUN_FINISHED", Map.of("outcome", Map.of("type", "cancelled")))));
    equal(statusOf(run), Status.CANCELLED);
    equal(runs.createRun(null, null, null, null).getCreated(), true);
  }

  private void filterByMetadata() throws ApiException {
    String user = "Zoë & Al, a=b+c";
    String run = create(Map.of("user", user, "paid", true));
    create(Map.of("user", user, "paid", false));
    List<String> filter = List.of("user=" + user, "paid=true");
    List<Run> found = runs
        .listRuns(null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, filter, null, null)
        .getRuns();
    equal(found.stream().map(Run::getRunId).toList(), List.of(run));
  }

  private String create(Map<String, Object> metadata) throws ApiException {
    Map<String, Object> input = Map.of("messages", List.of(Map.of("id", "u", "role", "user", "content", "Hi")));
    return runs.createRun(null, null, null, new NewRun().holder("java").leaseMs(600_000).input(input).metadata(metadata)).getRunId();
  }

  private long append(String run, EventBatch batch) throws ApiException {
    return events.appendEvents(run, batch, EPOCH, null, null, null, null, null).getTail();
  }

  private Status statusOf(String run) throws ApiException {
    return runs.getRun(run, null, null, null, null, null).getStatus();
  }

  private static Event event(String type, Map<String, Object> fields) {
    Event event = new Event().type(type);
    fields.forEach(event::putAdditionalProperty);
    return event;
  }

  private static void equal(Object got, Object want) {
    if (!Objects.equals(got, want)) {
      throw new AssertionError("got " + got + ", want " + want);
    }
  }
}
