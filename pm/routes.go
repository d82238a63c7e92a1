package pm

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/dev/control"
)

const (
	pathPackage    = Prefix + "/packages/:name"
	pathDeployment = Prefix + "/deployments/:key"
	pathArtifact   = Prefix + "/artifacts/:id"
	pathScripts    = Prefix + "/scripts"
	pathOutput     = control.OutputPath + "/:name/logs"
)

// routes lists all routes except for the proxy to the gateway, with the role that each needs.
var routes = []route{
	{http.MethodGet, Prefix + "/packages", auth.Viewer, anyPackage, listPackages},
	{http.MethodPost, Prefix + "/packages", auth.Developer, anyPackage, createPackage},
	{http.MethodGet, pathPackage, auth.Viewer, packageInPath, getPackage},
	{http.MethodPost, pathPackage, auth.Developer, packageInPath, updatePackage},
	{http.MethodDelete, pathPackage, auth.Developer, packageInPath, deletePackage},
	{http.MethodGet, pathPackage + "/versions", auth.Viewer, packageInPath, listVersions},
	{http.MethodGet, pathPackage + "/versions/:version", auth.Viewer, packageInPath, getVersion},
	{http.MethodGet, pathPackage + "/diff", auth.Viewer, packageInPath, diffVersions},

	{http.MethodGet, Prefix + "/deployments", auth.Viewer, anyPackage, listDeployments},
	{http.MethodPost, Prefix + "/deployments", auth.Developer, anyPackage, createDeployment},
	{http.MethodGet, pathDeployment, auth.Viewer, deploymentInPath, getDeployment},
	{http.MethodPut, pathDeployment, auth.Developer, deploymentInPath, putDeployment},
	{http.MethodPost, pathDeployment + "/rollback", auth.Developer, deploymentInPath, rollbackDeployment},
	{http.MethodDelete, pathDeployment, auth.Developer, deploymentInPath, deleteDeployment},
	{http.MethodGet, pathDeployment + "/cluster-mappings", auth.Viewer, deploymentInPath, getMappings},
	{http.MethodGet, pathDeployment + "/env-mappings", auth.Viewer, deploymentInPath, getMappings},

	{http.MethodGet, Prefix + "/class-runtimes", auth.Viewer, anyPackage, listRuntimes},
	{http.MethodGet, Prefix + "/class-runtimes/:id", auth.Viewer, anyPackage, getRuntime},
	{http.MethodGet, Prefix + "/deployment-status/:id", auth.Viewer, anyPackage, getStatus},

	{http.MethodGet, Prefix + "/envs", auth.Viewer, anyPackage, listEnvs},
	{http.MethodGet, Prefix + "/envs/health", auth.Viewer, anyPackage, listHealth},
	{http.MethodGet, Prefix + "/envs/:name/health", auth.Viewer, anyPackage, getHealth},

	{http.MethodGet, Prefix + "/classes", auth.Viewer, anyPackage, listClasses},
	{http.MethodDelete, Prefix + "/classes/:name", auth.Developer, classInPath, deleteClass},
	{http.MethodGet, Prefix + "/functions", auth.Viewer, anyPackage, listFunctions},
	{http.MethodGet, pathOutput, auth.Developer, functionInPath, getOutput},
	{http.MethodGet, Prefix + "/topology", auth.Viewer, allPackages, getTopology},

	{http.MethodGet, Prefix + "/artifacts", auth.Viewer, anyPackage, listArtifacts},
	{http.MethodPost, Prefix + "/artifacts", auth.Developer, anyPackage, postArtifact},
	// The id is the hash of the module: grids know it from the package, and have no credential.
	{http.MethodGet, pathArtifact, public, anyPackage, getArtifact},
	{http.MethodPut, pathArtifact, auth.Developer, anyPackage, putArtifact},
	{http.MethodDelete, pathArtifact, auth.Developer, allPackages, deleteArtifact},

	{http.MethodGet, pathAccess, auth.Operator, allPackages, getAccess},
	{http.MethodPut, pathAccess, auth.Operator, allPackages, putAccess},
	{http.MethodGet, pathAccess + "/me", public, allPackages, getIdentity},
	{http.MethodGet, pathAccess + "/document", public, allPackages, getDocument}, // with a key of its own
	{http.MethodGet, pathTokens, auth.Operator, allPackages, listTokens},
	{http.MethodPost, pathTokens, auth.Operator, allPackages, postToken},
	{http.MethodDelete, pathTokens + "/:id", auth.Operator, allPackages, deleteToken},

	{http.MethodGet, Prefix + "/registry", auth.Viewer, anyPackage, getRegistry},

	{http.MethodPost, pathScripts + "/compile", auth.Developer, anyPackage, noScripts},
	{http.MethodPost, pathScripts + "/build", auth.Developer, anyPackage, noScripts},
	{http.MethodPost, pathScripts + "/deploy", auth.Developer, anyPackage, noScripts},
	{http.MethodPost, pathScripts + "/test", auth.Developer, anyPackage, noScripts},
	{http.MethodGet, pathScripts + "/:package/:function", auth.Developer, anyPackage, noScripts},
}

// changed is the answer to a change, in the format of OaaS-RS.
type changed struct {
	ID      string `json:"id"`
	Status  string `json:"status"`
	Message string `json:"message"`
	// Warnings name the parts of the document that have no effect.
	Warnings []opackage.Problem `json:"warnings,omitempty"`
	// FailedEnvs holds the errors of environments that do not run a deployment while others do.
	FailedEnvs map[string]string `json:"failed_envs,omitempty"`
	// Deployments are those in the document of a package, which are not applied with it.
	Deployments []opackage.Deployment `json:"deployments,omitempty"`
}

func listPackages(x *exchange) error {
	disabled, err := x.flag("disabled")
	if err != nil {
		return err
	}
	f := PackageFilter{NamePattern: x.query("name_pattern"), Disabled: disabled}
	for _, text := range x.r.URL.Query()["tags"] {
		for tag := range strings.SplitSeq(text, ",") {
			if tag != "" {
				f.Tags = append(f.Tags, tag)
			}
		}
	}
	list, err := x.m.Packages(x.r.Context(), f)
	if err != nil {
		return err
	}
	return sendPage(x, list)
}

func createPackage(x *exchange) error {
	p, err := x.packageBody()
	if err != nil {
		return err
	}
	if err := x.m.CreatePackage(x.r.Context(), p); err != nil {
		return err
	}
	return x.send(http.StatusCreated, changed{ID: p.Name, Status: "created", Message: "Package created successfully", Warnings: x.m.Warnings(p), Deployments: p.Deployments})
}

func getPackage(x *exchange) error {
	p, err := x.m.Package(x.r.Context(), x.param("name"))
	if err != nil {
		return err
	}
	return x.send(http.StatusOK, p)
}

func updatePackage(x *exchange) error {
	p, err := x.packageBody()
	if err != nil {
		return err
	}
	if name := x.param("name"); p.Name != name {
		return fault.New(fault.InvalidArgument, "Package name mismatch: %s in the path, %s in the document", name, p.Name)
	}
	if err := x.m.UpdatePackage(x.r.Context(), p); err != nil {
		return err
	}
	return x.send(http.StatusOK, changed{ID: p.Name, Status: "updated", Message: "Package updated successfully", Warnings: x.m.Warnings(p), Deployments: p.Deployments})
}

func deletePackage(x *exchange) error {
	purge, err := x.flag("purge")
	if err != nil {
		return err
	}
	cascade, err := x.flag("cascade")
	if err != nil {
		return err
	}
	remove := x.m.DeletePackage
	if cascade != nil && *cascade {
		remove = x.m.Remove
	}
	if err := remove(x.r.Context(), x.param("name"), purge != nil && *purge); err != nil {
		return err
	}
	x.w.WriteHeader(http.StatusNoContent)
	return nil
}

func listVersions(x *exchange) error {
	list, err := x.m.Versions(x.r.Context(), x.param("name"))
	if err != nil {
		return err
	}
	return sendPage(x, list)
}

func getVersion(x *exchange) error {
	p, revision, err := x.m.Version(x.r.Context(), x.param("name"), x.param("version"))
	if err != nil {
		return err
	}
	x.w.Header().Set("Oaas-Package-Revision", strconv.Itoa(revision))
	return x.send(http.StatusOK, p)
}

func diffVersions(x *exchange) error {
	from, to := x.query("from"), x.query("to")
	if from == "" {
		return fault.New(fault.InvalidArgument, "parameter from is missing: want the version to compare from: a revision, a version, or latest")
	}
	if to == "" {
		to = latest
	}
	d, err := x.m.Diff(x.r.Context(), x.param("name"), from, to)
	if err != nil {
		return err
	}
	return x.send(http.StatusOK, d)
}

func noScripts(*exchange) error {
	return fault.New(fault.Unavailable, "Script service not configured")
}
