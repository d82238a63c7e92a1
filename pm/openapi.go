package pm

import (
	"net/http"
	"slices"

	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/internal/openapi"
)

// Operations returns the descriptions of the package's routes.
func Operations(s *openapi.Schemas) []openapi.Operation {
	openapi.Enum(s, opackage.NoConsistency, opackage.ReadYourWrite, opackage.BoundedStaleness, opackage.Strong)
	openapi.Enum(s, opackage.BuiltinFunction, opackage.CustomFunction, opackage.MacroFunction, opackage.LogicalFunction, opackage.WasmFunction)
	openapi.Enum(s, opackage.Public, opackage.Internal, opackage.Private)
	openapi.Enum(s, opackage.Pending, opackage.Deploying, opackage.Running, opackage.Down, opackage.Deleted)
	d := documenter{s, openapi.JSON(openapi.Of[failure](s))}
	return slices.Concat(d.packages(), d.deployments(), d.running(), d.classes(), d.artifacts(), d.access(), d.scripts(), d.proxy())
}

// documenter creates the descriptions of operations.
type documenter struct {
	s       *openapi.Schemas
	failure openapi.Content
}

// answers returns the successful answer, followed by the answers for errors. Those of a protected
// platform to callers without the role are the same everywhere.
func (d documenter) answers(success openapi.Answer, fails ...int) []openapi.Answer {
	return append([]openapi.Answer{success}, openapi.Fails(d.failure, append(fails, http.StatusUnauthorized, http.StatusForbidden)...)...)
}

func gives[T any](d documenter) openapi.Answer {
	return openapi.Answers(http.StatusOK, openapi.JSON(openapi.Of[T](d.s)))
}

var (
	text  = openapi.Schema{"type": "string"}
	yesNo = openapi.Schema{"type": "boolean"}
	count = openapi.Schema{"type": "integer", "minimum": 0, "maximum": 2147483647}

	pageParams = []openapi.Param{
		openapi.Query("limit", "Maximum number of rows.", count), openapi.Query("offset", "Number of rows to skip.", count),
	}
	envParams = []openapi.Param{
		openapi.Query("env", "Only this environment.", text), openapi.Query("cluster", "The same as env.", text),
		openapi.Query("environment", "The same as env.", text),
	}
	filterParam = openapi.Query("filter", "Part of <package>.<key>.", text)
)

func paged(params ...openapi.Param) []openapi.Param { return append(params, pageParams...) }

// noContent is an answer without a body.
var noContent = openapi.Answers(http.StatusNoContent, nil)

func (d documenter) packages() []openapi.Operation {
	document := &openapi.Body{Content: openapi.JSON(openapi.Relaxed[opackage.Package](d.s))}
	document.Content[typeYAML] = nil
	created := openapi.Answers(http.StatusCreated, openapi.JSON(openapi.Of[changed](d.s)))
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: Prefix + "/packages", Tag: "packages", Summary: "List packages",
			Params: paged(openapi.Query("name_pattern", "Text that the name contains.", text),
				openapi.Query("tags", "Tags that the package must have, separated by commas.", text),
				openapi.Query("disabled", "Only packages without deployments.", yesNo)),
			Answers: d.answers(gives[[]opackage.Package](d), 400),
		},
		{
			Method: http.MethodPost, Path: Prefix + "/packages", Tag: "packages", Summary: "Register a package; its deployments are not applied",
			Body: document, Answers: d.answers(created, 400, 409, 413, 415, 422),
		},
		{
			Method: http.MethodGet, Path: pathPackage, Tag: "packages", Summary: "Get the newest version of a package",
			Answers: d.answers(gives[opackage.Package](d), 404),
		},
		{
			Method: http.MethodPost, Path: pathPackage, Tag: "packages", Summary: "Register a new version of a package",
			Body: document, Answers: d.answers(gives[changed](d), 400, 404, 409, 413, 415, 422),
		},
		{
			Method: http.MethodDelete, Path: pathPackage, Tag: "packages", Summary: "Delete a package that no other package depends on",
			Params: []openapi.Param{
				openapi.Query("purge", "Whether the objects of its classes are deleted too.", yesNo),
				openapi.Query("cascade", "If true, its deployments are deleted too, as with PACKAGE_DELETE_CASCADE; otherwise it must have none.", yesNo),
			},
			Answers: d.answers(noContent, 400, 404, 409, 503, 504),
		},
		{
			Method: http.MethodGet, Path: pathPackage + "/versions", Tag: "packages", Summary: "List the versions of a package, newest first",
			Params: paged(), Answers: d.answers(gives[[]Version](d), 400, 404),
		},
		{
			Method: http.MethodGet, Path: pathPackage + "/versions/:version", Tag: "packages",
			Summary: "Get a version of a package: by revision, by the version of its document, or latest", Answers: d.answers(gives[opackage.Package](d), 404),
		},
		{
			Method: http.MethodGet, Path: pathPackage + "/diff", Tag: "packages", Summary: "Compare two versions of a package",
			Params: []openapi.Param{
				{Name: "from", In: "query", Doc: "The older version.", Required: true, Schema: text}, openapi.Query("to", "The newer version; by default the latest.", text),
			},
			Answers: d.answers(gives[Diff](d), 400, 404),
		},
	}
}

func (d documenter) deployments() []openapi.Operation {
	document := &openapi.Body{Content: openapi.JSON(openapi.Relaxed[opackage.Deployment](d.s))}
	deployed := d.answers(gives[changed](d), 400, 404, 409, 413, 415, 422, 503, 504)
	options := []openapi.Param{
		openapi.Query("wait", "Whether to wait until the clusters run it; otherwise the condition of the deployment shows the progress.", yesNo),
		openapi.Query("rollback", "Whether to wait, and to undo everything if one environment fails; the default is a setting of the server.", yesNo),
	}
	chosen := append(slices.Clone(options),
		openapi.Query("revision", "The version of the package; the default is the latest.", openapi.Schema{"type": "integer", "minimum": 1}),
		openapi.Query("project", "Whether the deployment belongs to a project; status.project returns it.", yesNo))
	mapped := d.answers(gives[mappings](d))
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: Prefix + "/deployments", Tag: "deployments", Summary: "List deployments with their current condition",
			Params:  paged(openapi.Query("package_name", "", text), openapi.Query("class_key", "", text), openapi.Query("target_env", "", text)),
			Answers: d.answers(gives[[]opackage.Deployment](d), 400),
		},
		{
			Method: http.MethodPost, Path: Prefix + "/deployments", Tag: "deployments", Summary: "Deploy a class, or update the deployment with this key",
			Params: chosen, Body: document, Answers: deployed,
		},
		{
			Method: http.MethodGet, Path: pathDeployment, Tag: "deployments", Summary: "Get a deployment with its current condition",
			Answers: d.answers(gives[opackage.Deployment](d), 404),
		},
		{
			Method: http.MethodPut, Path: pathDeployment, Tag: "deployments", Summary: "The same as POST, for this key",
			Params: chosen, Body: document, Answers: deployed,
		},
		{
			Method: http.MethodPost, Path: pathDeployment + "/rollback", Tag: "deployments", Summary: "Deploy again what the deployment ran before",
			Params: options, Answers: d.answers(gives[changed](d), 400, 404, 409, 503, 504),
		},
		{
			Method: http.MethodDelete, Path: pathDeployment, Tag: "deployments", Summary: "Delete a deployment in all environments; objects are kept unless purge is true",
			Params: []openapi.Param{openapi.Query("purge", "Whether the objects are deleted too.", yesNo)}, Answers: d.answers(gives[deleted](d), 400, 404, 409, 503, 504),
		},
		{Method: http.MethodGet, Path: pathDeployment + "/cluster-mappings", Tag: "deployments", Summary: "The units of a deployment by environment", Answers: mapped},
		{Method: http.MethodGet, Path: pathDeployment + "/env-mappings", Tag: "deployments", Summary: "The units of a deployment by environment", Answers: mapped},
	}
}

func (d documenter) running() []openapi.Operation {
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: Prefix + "/class-runtimes", Tag: "runtimes", Summary: "List the class runtimes",
			Params: paged(append(slices.Clone(envParams), openapi.Query("status", "A condition, or the text of the status, such as Available.", text),
				openapi.Query("package_name", "", text), openapi.Query("class_key", "With or without the package.", text))...),
			Answers: d.answers(gives[[]Runtime](d), 400, 503),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/class-runtimes/:id", Tag: "runtimes", Summary: "Get a class runtime by its unit, or by the key of its deployment",
			Params: envParams, Answers: d.answers(gives[Runtime](d), 400, 404, 503),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/deployment-status/:id", Tag: "runtimes", Summary: "Get the state of a unit or deployment",
			Params: envParams, Answers: d.answers(gives[unitStatus](d), 400, 404, 503),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/envs", Tag: "environments", Summary: "List environments with their health",
			Answers: d.answers(gives[[]EnvironmentHealth](d)),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/envs/health", Tag: "environments", Summary: "The health of all environments",
			Answers: d.answers(gives[[]Health](d)),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/envs/:name/health", Tag: "environments", Summary: "The health of an environment",
			Answers: d.answers(gives[Health](d), 404),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/topology", Tag: "topology", Summary: "A graph of packages and deployments, or of the Zenoh network",
			Params:  []openapi.Param{openapi.Query("source", "zenoh or deployments; anything else is deployments.", text)},
			Answers: d.answers(gives[Topology](d), 503),
		},
	}
}

func (d documenter) classes() []openapi.Operation {
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: Prefix + "/classes", Tag: "classes", Summary: "List the classes of all packages",
			Params: paged(filterParam), Answers: d.answers(gives[[]opackage.Class](d), 400),
		},
		{
			Method: http.MethodDelete, Path: Prefix + "/classes/:name", Tag: "classes", Summary: "Delete a class that is not deployed from its package",
			Answers: d.answers(noContent, 404, 409),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/functions", Tag: "classes", Summary: "List the functions of all packages",
			Params: paged(filterParam), Answers: d.answers(gives[[]opackage.Function](d), 400),
		},
		{
			Method: http.MethodGet, Path: pathOutput, Tag: "classes", Summary: "Read what a function, named PACKAGE-KEY, prints, as a JSON document for each line",
			Params: []openapi.Param{
				openapi.Query("tail", "Maximum number of lines at the beginning; without it, 1000.", count),
				openapi.Query("follow", "If true, the response continues with new lines.", yesNo),
				openapi.Query("env", "Only what the function prints in this environment.", text),
			},
			Answers: d.answers(openapi.Answers(http.StatusOK, openapi.Content{control.ContentType: nil}), 400, 404, 503),
		},
	}
}

func (d documenter) artifacts() []openapi.Operation {
	const wasm = "application/wasm"
	sha := openapi.Schema{"type": "string", "pattern": "^[0-9a-fA-F]{64}$"}
	id := openapi.PathPart("id", "SHA-256 of the module.", sha)
	module := &openapi.Body{Content: openapi.Content{wasm: nil, "application/octet-stream": nil}}
	taken := append(d.answers(gives[Artifact](d), 400, 413, 503), openapi.Answers(http.StatusCreated, openapi.JSON(openapi.Of[Artifact](d.s))))
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: Prefix + "/registry", Tag: "artifacts", Summary: "Get the address for pushing images of functions, and the name of the registry for nodes",
			Answers: d.answers(gives[RegistryAddress](d), 503),
		},
		{
			Method: http.MethodGet, Path: Prefix + "/artifacts", Tag: "artifacts", Summary: "List artifacts",
			Params: paged(), Answers: d.answers(gives[[]Artifact](d), 400, 503),
		},
		{
			Method: http.MethodPost, Path: Prefix + "/artifacts", Tag: "artifacts", Summary: "Upload a WebAssembly module",
			Params: []openapi.Param{openapi.Query("sha256", "Expected SHA-256 of the body.", sha)}, Body: module, Answers: taken,
		},
		{
			Method: http.MethodGet, Path: pathArtifact, Tag: "artifacts", Summary: "Get the bytes of an artifact",
			Params: []openapi.Param{id}, Answers: d.answers(openapi.Answers(http.StatusOK, openapi.Content{wasm: nil}), 400, 404, 503),
		},
		{
			Method: http.MethodPut, Path: pathArtifact, Tag: "artifacts", Summary: "Upload the WebAssembly module with this SHA-256",
			Params: []openapi.Param{id}, Body: module, Answers: taken,
		},
		{
			Method: http.MethodDelete, Path: pathArtifact, Tag: "artifacts", Summary: "Delete an artifact that no package uses",
			Params: []openapi.Param{id}, Answers: d.answers(noContent, 400, 404, 409, 503),
		},
	}
}

func (d documenter) access() []openapi.Operation {
	created := openapi.Answers(http.StatusCreated, openapi.JSON(openapi.Of[CreatedToken](d.s)))
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: pathAccess, Tag: "access", Summary: "Get who has access, without tokens",
			Answers: d.answers(gives[Access](d)),
		},
		{
			Method: http.MethodPut, Path: pathAccess, Tag: "access", Summary: "Change who has access; what the body does not have stays as it is",
			Params:  []openapi.Param{openapi.Header("If-Match", "The revision that the document must have.", text)},
			Body:    &openapi.Body{Content: openapi.JSON(openapi.Relaxed[AccessChange](d.s))},
			Answers: d.answers(gives[Access](d), 400, 409, 413, 415),
		},
		{
			Method: http.MethodGet, Path: pathAccess + "/me", Tag: "access", Summary: "Get the caller of the request, with its roles",
			Answers: d.answers(gives[Identity](d)),
		},
		{
			Method: http.MethodGet, Path: pathAccess + "/document", Tag: "access", Summary: "Get the complete document, with the key of the platform's parts",
			Params: []openapi.Param{openapi.Query("after", "Wait until the document has another revision; if it has none after 30 s, the answer is empty.",
				openapi.Schema{"type": "integer", "minimum": 0})},
			Answers: append(d.answers(gives[auth.Document](d), 400), noContent),
		},
		{
			Method: http.MethodGet, Path: pathTokens, Tag: "access", Summary: "List the tokens, without their texts",
			Params: paged(), Answers: d.answers(gives[[]auth.Token](d), 400),
		},
		{
			Method: http.MethodPost, Path: pathTokens, Tag: "access", Summary: "Create a token; its text is only in this answer",
			Body: &openapi.Body{Content: openapi.JSON(openapi.Relaxed[NewToken](d.s))}, Answers: d.answers(created, 400, 413, 415),
		},
		{
			Method: http.MethodDelete, Path: pathTokens + "/:id", Tag: "access", Summary: "Revoke a token",
			Answers: d.answers(noContent, 400, 404),
		},
	}
}

func (d documenter) scripts() []openapi.Operation {
	unavailable := openapi.Fails(d.failure, http.StatusServiceUnavailable, http.StatusUnauthorized, http.StatusForbidden)
	var list []openapi.Operation
	for _, what := range []string{"compile", "build", "deploy", "test"} {
		list = append(list, openapi.Operation{
			Method: http.MethodPost, Path: pathScripts + "/" + what, Tag: "scripts", Summary: "There is no script service: " + what,
			Body: &openapi.Body{Optional: true, Content: openapi.JSON(nil)}, Answers: unavailable,
		})
	}
	return append(list, openapi.Operation{
		Method: http.MethodGet, Path: pathScripts + "/:package/:function", Tag: "scripts", Summary: "There is no script service: source", Answers: unavailable,
	})
}

func (d documenter) proxy() []openapi.Operation {
	var list []openapi.Operation
	for _, method := range proxyMethods {
		if method == http.MethodHead {
			continue // HEAD is described with GET
		}
		o := openapi.Operation{
			Method: method, Path: ProxyPrefix + "/*path", Tag: "proxy", Summary: "Forward a request to the gateway of the default environment, or with env/{env}/ to that of another one",
			Answers: []openapi.Answer{{Doc: "The response of the gateway", Content: openapi.Content{"*/*": nil}}},
		}
		if method != http.MethodGet && method != http.MethodDelete {
			o.Body = &openapi.Body{Optional: true, Content: openapi.Content{"*/*": nil}}
		}
		list = append(list, o)
	}
	return list
}
