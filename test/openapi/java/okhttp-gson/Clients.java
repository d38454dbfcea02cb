import org.openapitools.client.ApiClient;

/** Sets up a client of the default library. */
final class Clients {
  private Clients() {}

  static ApiClient of(String url) {
    return new ApiClient().setBasePath(url).setReadTimeout(120_000);
  }
}
