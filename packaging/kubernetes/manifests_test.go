package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// manifests are the decoded objects by kind and name.
type manifests map[string]any

// read decodes a file strictly: an unknown or repeated field is an error.
func read(t *testing.T, path string) manifests {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, b)
}

func decode(t *testing.T, b []byte) manifests {
	t.Helper()
	all := manifests{}
	for document := range bytes.SplitSeq(b, []byte("\n---\n")) {
		var head struct {
			APIVersion string `json:"apiVersion"`
			Kind       string `json:"kind"`
			Metadata   struct{ Name string }
		}
		if err := yaml.Unmarshal(document, &head); err != nil {
			t.Fatal(err)
		}
		object := map[string]any{
			"v1 ConfigMap":                       new(core.ConfigMap),
			"v1 Service":                         new(core.Service),
			"policy/v1 PodDisruptionBudget":      new(policy.PodDisruptionBudget),
			"networking.k8s.io/v1 NetworkPolicy": new(networking.NetworkPolicy),
			"apps/v1 StatefulSet":                new(apps.StatefulSet),
		}[head.APIVersion+" "+head.Kind]
		if object == nil {
			t.Fatalf("%s %s is not expected", head.APIVersion, head.Kind)
		}
		if err := yaml.UnmarshalStrict(document, object); err != nil {
			t.Errorf("%s %s: %v", head.Kind, head.Metadata.Name, err)
		}
		all[head.Kind+" "+head.Metadata.Name] = object
	}
	return all
}

func get[T any](t *testing.T, all manifests, name string) T {
	t.Helper()
	object, ok := all[name].(T)
	if !ok {
		t.Fatalf("there is no %s", name)
	}
	return object
}

// TestManifests: the objects are valid and fit together.
func TestManifests(t *testing.T) {
	all := read(t, "runlog.yaml")
	set := get[*apps.StatefulSet](t, all, "StatefulSet runlog")
	pod := set.Spec.Template
	container := pod.Spec.Containers[0]
	labels := fmt.Sprint(pod.Labels)

	nodes := get[*core.Service](t, all, "Service "+set.Spec.ServiceName)
	if nodes.Spec.ClusterIP != core.ClusterIPNone || !nodes.Spec.PublishNotReadyAddresses {
		t.Error("a node must find the others by their names before it is ready")
	}
	ports := map[string]bool{}
	for _, p := range container.Ports {
		ports[p.Name] = true
	}
	for _, s := range []*core.Service{nodes, get[*core.Service](t, all, "Service runlog")} {
		if fmt.Sprint(s.Spec.Selector) != labels {
			t.Errorf("service %s selects %v, the pods have %s", s.Name, s.Spec.Selector, labels)
		}
		for _, p := range s.Spec.Ports {
			if !ports[p.TargetPort.String()] {
				t.Errorf("service %s: there is no port %s", s.Name, p.TargetPort.String())
			}
		}
	}
	for what, selected := range map[string]map[string]string{
		"stateful set":      set.Spec.Selector.MatchLabels,
		"disruption budget": get[*policy.PodDisruptionBudget](t, all, "PodDisruptionBudget runlog").Spec.Selector.MatchLabels,
		"network policy":    get[*networking.NetworkPolicy](t, all, "NetworkPolicy runlog").Spec.PodSelector.MatchLabels,
	} {
		if fmt.Sprint(selected) != labels {
			t.Errorf("the %s selects %v, the pods have %s", what, selected, labels)
		}
	}
	for what, probe := range map[string]*core.Probe{"startup": container.StartupProbe, "liveness": container.LivenessProbe, "readiness": container.ReadinessProbe} {
		if !ports[probe.HTTPGet.Port.String()] {
			t.Errorf("the %s probe has no port", what)
		}
	}
	if hook := container.Lifecycle.PreStop.Sleep; hook == nil || hook.Seconds+30 > *pod.Spec.TerminationGracePeriodSeconds {
		t.Error("a node gets less than 30 s to end in order")
	}
	mounts := map[string]bool{}
	for _, v := range pod.Spec.Volumes {
		mounts[v.Name] = true
	}
	for _, v := range set.Spec.VolumeClaimTemplates {
		mounts[v.Name] = true
	}
	for _, m := range container.VolumeMounts {
		if !mounts[m.Name] {
			t.Errorf("there is no volume %s", m.Name)
		}
	}
	checkNodes(t, set, container.Args, get[*core.ConfigMap](t, all, "ConfigMap runlog").Data)
}

// TestOtherNamespaces: pods of other namespaces reach the port that Prometheus scrapes, and no other. That port must not
// be the API's, which has no access control.
func TestOtherNamespaces(t *testing.T) {
	all := read(t, "runlog.yaml")
	pod := get[*apps.StatefulSet](t, all, "StatefulSet runlog").Spec.Template
	container := pod.Spec.Containers[0]
	var open []string
	for _, rule := range get[*networking.NetworkPolicy](t, all, "NetworkPolicy runlog").Spec.Ingress {
		ownNamespace := len(rule.From) > 0 && !slices.ContainsFunc(rule.From, func(p networking.NetworkPolicyPeer) bool {
			return p.NamespaceSelector != nil || p.IPBlock != nil
		})
		for _, port := range container.Ports {
			named := func(p networking.NetworkPolicyPort) bool { return p.Port.String() == port.Name }
			if !ownNamespace && (len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, named)) {
				open = append(open, fmt.Sprint(port.ContainerPort))
			}
		}
	}
	scraped := pod.Annotations["prometheus.io/port"]
	if !slices.Equal(open, []string{scraped}) {
		t.Errorf("other namespaces reach the ports %v, and Prometheus scrapes %s", open, scraped)
	}
	if !slices.Contains(container.Args, "--metrics-addr=0.0.0.0:"+scraped) {
		t.Errorf("port %s is not the port for metrics only", scraped)
	}
}

// checkNodes checks the settings of each pod: its file names all pods. A test in cmd/runlog checks the flags.
func checkNodes(t *testing.T, set *apps.StatefulSet, args []string, files map[string]string) {
	t.Helper()
	var members []string
	for i := range *set.Spec.Replicas {
		name := fmt.Sprintf("%s-%d", set.Name, i)
		members = append(members, fmt.Sprintf("%s=%s.%s:5437@%s.%s:4437", name, name, set.Spec.ServiceName, name, set.Spec.ServiceName))
	}
	for i := range *set.Spec.Replicas {
		file := fmt.Sprintf("%s-%d.json", set.Name, i)
		var settings struct{ Bootstrap []string }
		if err := json.Unmarshal([]byte(files[file]), &settings); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		if fmt.Sprint(settings.Bootstrap) != fmt.Sprint(members) {
			t.Errorf("%s has the members %v, want %v", file, settings.Bootstrap, members)
		}
	}
	advertised := regexp.MustCompile(`--advertise-raft=\$\(POD_NAME\)\.` + set.Spec.ServiceName + `:5437`)
	if !advertised.MatchString(strings.Join(args, " ")) {
		t.Error("the nodes do not advertise their names")
	}
}
