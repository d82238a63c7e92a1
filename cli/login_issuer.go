package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/cli/config"
	"github.com/hpcclab/oaas-go/pm"
)

const (
	// loginTime is the time in which a person has to log in.
	loginTime = 10 * time.Minute
	// issuerTime is the time in which an issuer has to answer a command that renews its token.
	issuerTime = 20 * time.Second
	// early is how long before its end a token is renewed.
	early = 10 * time.Second
)

// provider is an issuer of OpenID Connect, as it describes itself.
type provider struct {
	config.Login
	oauth2.Config
	client     *http.Client
	revocation string
}

// issuerOf asks an issuer for its description.
func issuerOf(ctx context.Context, login config.Login) (*provider, error) {
	i := &provider{Login: login, client: http.DefaultClient}
	if login.CA != "" {
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM([]byte(login.CA)) {
			return nil, fmt.Errorf("the certificate of issuer %s cannot be read", login.Issuer)
		}
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
		i.client = &http.Client{Transport: transport}
	}
	ctx, cancel := context.WithTimeout(i.context(ctx), issuerTime)
	defer cancel()
	found, err := oidc.NewProvider(ctx, login.Issuer)
	if err != nil {
		return nil, fmt.Errorf("ask issuer %s how to log in: %w", login.Issuer, err)
	}
	var more struct {
		Scopes     []string `json:"scopes_supported"`
		Revocation string   `json:"revocation_endpoint"`
	}
	if err := found.Claims(&more); err != nil {
		return nil, fmt.Errorf("issuer %s: %w", login.Issuer, err)
	}
	i.revocation = more.Revocation
	i.Config = oauth2.Config{ClientID: login.Client, Endpoint: found.Endpoint(), Scopes: []string{oidc.ScopeOpenID}}
	i.Endpoint.AuthStyle = oauth2.AuthStyleInParams // there is no secret
	for _, scope := range []string{"profile", "email", "groups", oidc.ScopeOfflineAccess} {
		if slices.Contains(more.Scopes, scope) { // some issuers refuse those that they do not know
			i.Scopes = append(i.Scopes, scope)
		}
	}
	return i, nil
}

// context returns a context for requests to the issuer.
func (i *provider) context(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, i.client)
}

// taken returns what a context keeps of an answer of the issuer.
func (i *provider) taken(t *oauth2.Token) (config.Context, error) {
	token, _ := t.Extra("id_token").(string)
	if token == "" {
		return config.Context{}, fmt.Errorf("issuer %s has sent no ID token", i.Issuer)
	}
	login := i.Login
	login.Refresh = cmp.Or(t.RefreshToken, login.Refresh)
	return config.Context{Token: token, Login: &login}, nil
}

// logInAtIssuer lets the user log in at an issuer of the platform, or at the one of the flags.
func (a *app) logInAtIssuer(ctx context.Context, platform *client.Client, f loginFlags) (config.Context, error) {
	login, err := a.chooseIssuer(ctx, platform, f)
	if err != nil {
		return config.Context{}, err
	}
	i, err := issuerOf(ctx, login)
	if err != nil {
		return config.Context{}, err
	}
	ctx, cancel := context.WithTimeoutCause(i.context(ctx), loginTime, fmt.Errorf("nobody has logged in within %s", loginTime))
	defer cancel()
	var token *oauth2.Token
	if i.Endpoint.DeviceAuthURL != "" && (f.device || a.browser("") == nil) {
		token, err = a.logInByDevice(ctx, i)
	} else {
		token, err = a.logInByBrowser(ctx, i, f.port)
	}
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return config.Context{}, fmt.Errorf("log in at %s: %w", i.Issuer, err)
	}
	return i.taken(token)
}

func (a *app) chooseIssuer(ctx context.Context, platform *client.Client, f loginFlags) (login config.Login, err error) {
	if f.issuer != "" && f.client != "" {
		return config.Login{Issuer: f.issuer, Client: f.client}, nil
	}
	who, err := a.identityAt(ctx, platform)
	if err != nil {
		return login, err
	}
	var found []pm.Login
	var names []string
	for _, one := range who.Logins {
		if one.ClientID = cmp.Or(f.client, one.ClientID); one.ClientID == "" {
			continue // its tokens are made for programs
		}
		names = append(names, one.Name)
		if f.issuer == "" || f.issuer == one.Name || strings.TrimRight(f.issuer, "/") == strings.TrimRight(one.URL, "/") {
			found = append(found, one)
		}
	}
	const other = "take a token that an operator has made with oaas token create: oaas login --token"
	switch {
	case len(names) == 0 && f.issuer == "":
		return login, &hinted{
			fmt.Errorf("%s names no issuer at which to log in", platform.URL()),
			"an operator adds one, with its client for logins: oaas auth issuer add NAME URL --client-id CLIENT    or " + other,
		}
	case len(found) == 0:
		return login, &hinted{
			fmt.Errorf("%s does not name issuer %s", platform.URL(), f.issuer), "name the client for command lines with --client-id, or " + other,
		}
	case len(found) > 1:
		return login, &hinted{fmt.Errorf("%s accepts several issuers: %s", platform.URL(), strings.Join(names, ", ")), "choose one with --issuer"}
	}
	return config.Login{Issuer: found[0].URL, Client: found[0].ClientID, CA: found[0].CA}, nil
}

// logInByDevice shows a code that the user enters on a device with a browser.
func (a *app) logInByDevice(ctx context.Context, i *provider) (*oauth2.Token, error) {
	code, err := i.DeviceAuth(ctx)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(a.Err, "open %s and enter the code %s\n", code.VerificationURI, code.UserCode)
	token, err := i.DeviceAccessToken(ctx, code)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, errors.New("the code has expired before anybody entered it; begin again")
	}
	return token, err
}

// logInByBrowser opens a browser, which returns to a port of this machine.
func (a *app) logInByBrowser(ctx context.Context, i *provider, port int) (*oauth2.Token, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return nil, err
	}
	i.RedirectURL = "http://" + listener.Addr().String() + "/"
	state, verifier := rand.Text(), oauth2.GenerateVerifier()
	returned := make(chan url.Values, 1)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if r.URL.Path != "/" || query.Get("state") != state {
			http.Error(w, "This is not the end of the login that runs.", http.StatusNotFound)
			return
		}
		text := "You can close this page, and go back to the terminal.\n"
		if query.Get("code") == "" {
			text = "The login has failed; the terminal says why.\n"
		}
		fmt.Fprint(w, text)
		select {
		case returned <- query:
		default:
		}
	})}
	go server.Serve(listener) //nolint:errcheck // it ends with Shutdown
	defer func() {
		// the browser gets its page first
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx)
		_ = server.Close()
	}()
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}
	if slices.Contains(i.Scopes, oidc.ScopeOfflineAccess) {
		// Issuers ignore this scope without it (OpenID Connect Core, section 11).
		options = append(options, oauth2.SetAuthURLParam("prompt", "consent"))
	}
	at := i.AuthCodeURL(state, options...)
	fmt.Fprintf(a.Err, "log in with the browser of this machine, at:\n  %s\n", at)
	a.browse(at)
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case query := <-returned:
		if query.Get("code") == "" {
			return nil, errors.New(cmp.Or(query.Get("error_description"), query.Get("error"), "it has sent no code"))
		}
		return i.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(verifier))
	}
}

// renewed returns the token of a context. If it is over, the issuer is asked for the next one. If
// that fails, the user is told, and the platform says what it thinks of the old one.
func (a *app) renewed(name string, at config.Context) string {
	over := func(c config.Context) bool {
		end := expiryOf(c.Token)
		return c.Login != nil && c.Login.Refresh != "" && !end.IsZero() && time.Until(end) < early
	}
	if !over(at) {
		return at.Token
	}
	ctx, cancel := context.WithTimeout(a.cmd.Context(), issuerTime)
	defer cancel()
	token := at.Token
	// The file is locked meanwhile, as many issuers accept each refresh token only once.
	err := a.updateConfig(a.cmd, func(c *config.Config) error {
		now := c.Contexts[name]
		if now.URL != at.URL || now.PM != at.PM || now.Gateway != at.Gateway {
			return fmt.Errorf("context %s has got another address", name)
		}
		if !over(now) { // another command was faster
			token = now.Token
			return nil
		}
		i, err := issuerOf(ctx, *now.Login)
		if err != nil {
			return err
		}
		next, err := i.TokenSource(i.context(ctx), &oauth2.Token{RefreshToken: now.Login.Refresh}).Token()
		if err != nil {
			return err
		}
		taken, err := i.taken(next)
		if err != nil {
			return err
		}
		now.Token, now.Login = taken.Token, taken.Login
		token, c.Contexts[name] = now.Token, now
		return nil
	})
	if err != nil {
		fmt.Fprintf(a.Err, "the login could not be renewed: %v; log in again with: oaas login\n", err)
	}
	return token
}

// revoke asks an issuer to end a login.
func (a *app) revoke(ctx context.Context, login *config.Login) error {
	if login.Refresh == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, issuerTime)
	defer cancel()
	i, err := issuerOf(ctx, *login)
	if err != nil || i.revocation == "" {
		return err
	}
	form := url.Values{"token": {login.Refresh}, "token_type_hint": {"refresh_token"}, "client_id": {login.Client}}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, i.revocation, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := i.client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", i.revocation, answer.Status)
	}
	return nil
}

// expiryOf returns the end of a JSON web token, or the zero time for tokens of other kinds.
func expiryOf(token string) time.Time {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}
	}
	var claims struct {
		Expires float64 `json:"exp"`
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(text, &claims) != nil || claims.Expires == 0 {
		return time.Time{}
	}
	return time.Unix(int64(claims.Expires), 0).UTC()
}
