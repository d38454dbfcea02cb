package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

// build returns the objects that kubectl apply -k sends for a folder.
func build(t *testing.T, folder string) manifests {
	t.Helper()
	if _, err := exec.LookPath("kubectl"); err != nil {
		t.Skip("needs kubectl")
	}
	cmd := exec.CommandContext(t.Context(), "kubectl", "kustomize", folder)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, out)
}

// TestSecureVariant: each node finds its Secret, in a mount that gets renewed certificates.
func TestSecureVariant(t *testing.T) {
	pod := get[*apps.StatefulSet](t, build(t, "../kubernetes-secure"), "StatefulSet runlog").Spec.Template.Spec
	container := pod.Containers[0]
	if slices.Contains(container.Args, "--insecure") || !slices.Contains(container.Args, "--secure=/etc/runlog-secure/$(POD_NAME)") {
		t.Errorf("the arguments are %v", container.Args)
	}
	secrets := map[string]string{} // by path
	for _, m := range container.VolumeMounts {
		for _, v := range pod.Volumes {
			if v.Name == m.Name && v.Secret != nil && m.SubPath+m.SubPathExpr == "" {
				secrets[m.MountPath] = v.Secret.SecretName
			}
		}
	}
	for i := range 5 {
		if name := fmt.Sprint("runlog-", i); secrets["/etc/runlog-secure/"+name] != name {
			t.Errorf("%s lacks its Secret: %v", name, secrets)
		}
	}
}

// TestRestoreVariant: the idle pods restore the members that the nodes expect, into their directories, and as their user.
func TestRestoreVariant(t *testing.T) {
	base := build(t, ".")
	nodes := get[*apps.StatefulSet](t, base, "StatefulSet runlog").Spec
	idle := get[*apps.StatefulSet](t, build(t, "../kubernetes-restore"), "StatefulSet runlog").Spec
	if idle.ServiceName == nodes.ServiceName {
		t.Error("Kubernetes would replace running nodes with idle pods")
	}
	if !reflect.DeepEqual(idle.VolumeClaimTemplates, nodes.VolumeClaimTemplates) || !reflect.DeepEqual(idle.Template.Spec.SecurityContext, nodes.Template.Spec.SecurityContext) {
		t.Error("the idle pods have other volumes or another user")
	}
	container := idle.Template.Spec.Containers[0]
	if container.Args[0] == "serve" || container.StartupProbe != nil || container.LivenessProbe != nil || container.ReadinessProbe != nil {
		t.Error("the idle pods run or probe a node")
	}
	env := map[string]string{}
	for _, e := range container.Env {
		env[e.Name] = e.Value
	}
	var settings struct{ Bootstrap []string }
	if err := json.Unmarshal([]byte(get[*core.ConfigMap](t, base, "ConfigMap runlog").Data["runlog-0.json"]), &settings); err != nil {
		t.Fatal(err)
	}
	if env["RUNLOG_BOOTSTRAP"] != strings.Join(settings.Bootstrap, ",") || !slices.Contains(nodes.Template.Spec.Containers[0].Args, "--data="+env["RUNLOG_DATA"]) {
		t.Errorf("the nodes have other members or another directory than %v", env)
	}
}
