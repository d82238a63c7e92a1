// An issuer of OpenID Connect on a free port, which it prints. Everybody can log in with any name,
// and is of the group staff. With the argument "device", it also has the flow for devices.
const { createServer } = require("node:http");
const { pathToFileURL } = require("node:url");

const server = createServer().listen(0, "127.0.0.1", async () => {
  const { Provider } = await import(pathToFileURL(require.resolve("oidc-provider")));
  const url = `http://127.0.0.1:${server.address().port}`;
  const device = process.argv[2] === "device";
  const provider = new Provider(url, {
    clients: [{
      client_id: "oaas-cli",
      application_type: "native",
      token_endpoint_auth_method: "none",
      redirect_uris: ["http://127.0.0.1/"],
      grant_types: ["authorization_code", "refresh_token", ...(device ? ["urn:ietf:params:oauth:grant-type:device_code"] : [])],
    }],
    features: { deviceFlow: { enabled: device }, revocation: { enabled: true } },
    claims: { openid: ["sub"], groups: ["groups"] },
    conformIdTokenClaims: false, // the platform reads groups in the token
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["staff"] }) }),
    ttl: { IdToken: 9 }, // so short that each command renews it
  });
  server.on("request", provider.callback());
  console.log(`issuer ${url}`);
});
process.stdin.on("end", () => process.exit()).resume();
