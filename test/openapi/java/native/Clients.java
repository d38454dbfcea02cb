import org.openapitools.client.ApiClient;

/** Sets up a client of the library native. */
final class Clients {
  private Clients() {}

  static ApiClient of(String url) {
    ApiClient client = new ApiClient();
    client.updateBaseUri(url);
    return client;
  }
}
