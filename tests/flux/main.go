// Command flux reconciles one Flux Kustomization with Flux's own libraries for applying, pruning and health checks.
//
//	flux KUSTOMIZATION MANIFESTS PREVIOUS-MANIFESTS [OVERRIDDEN-MANAGER...]
//
// It reads force, prune, wait, timeout and the health checks from the Kustomization, and prints one line for each object.
// The previous manifests take the place of the inventory. KUBECONFIG selects the cluster.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling/clusterreader"
	"github.com/fluxcd/cli-utils/pkg/kstatus/polling/engine"
	"github.com/fluxcd/cli-utils/pkg/object"
	"github.com/fluxcd/pkg/apis/kustomize"
	"github.com/fluxcd/pkg/runtime/cel"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

const (
	group    = "kustomize.toolkit.fluxcd.io"
	interval = 500 * time.Millisecond
)

type kustomization struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Force            bool                          `json:"force"`
		Prune            bool                          `json:"prune"`
		Wait             bool                          `json:"wait"`
		Timeout          metav1.Duration               `json:"timeout"`
		HealthChecks     []corev1.ObjectReference      `json:"healthChecks"`
		HealthCheckExprs []kustomize.CustomHealthCheck `json:"healthCheckExprs"`
	} `json:"spec"`
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 3 {
		return errors.New("usage: flux KUSTOMIZATION MANIFESTS PREVIOUS-MANIFESTS [OVERRIDDEN-MANAGER...]")
	}
	text, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	var settings kustomization
	if err := yaml.Unmarshal(text, &settings); err != nil {
		return err
	}
	objects, err := read(args[1])
	if err != nil {
		return err
	}
	previous, err := read(args[2])
	if err != nil {
		return err
	}
	return reconcile(context.Background(), settings, objects, previous, args[3:])
}

func read(path string) ([]*unstructured.Unstructured, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	objects, err := utils.ReadObjects(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	return objects, normalize.UnstructuredList(objects)
}

func connect(checks []kustomize.CustomHealthCheck) (*ssa.ResourceManager, error) {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return nil, err
	}
	// Flux shows no warnings either.
	config.QPS, config.WarningHandler = -1, rest.NoWarnings{}
	cluster, err := client.New(config, client.Options{})
	if err != nil {
		return nil, err
	}
	custom, err := cel.NewStatusReader(checks)
	if err != nil {
		return nil, err
	}
	poller := polling.NewStatusPoller(cluster, cluster.RESTMapper(), polling.Options{
		CustomStatusReaders:  []engine.StatusReader{custom(cluster.RESTMapper())},
		ClusterReaderFactory: engine.ClusterReaderFactoryFunc(clusterreader.NewDirectClusterReader),
	})
	return ssa.NewResourceManager(cluster, poller, ssa.Owner{Field: "kustomize-controller", Group: group}), nil
}

func reconcile(ctx context.Context, settings kustomization, objects, previous []*unstructured.Unstructured, overridden []string) error {
	spec, name, namespace := settings.Spec, settings.Metadata.Name, settings.Metadata.Namespace
	manager, err := connect(spec.HealthCheckExprs)
	if err != nil {
		return err
	}
	manager.SetOwnerLabels(objects, name, namespace)

	apply := ssa.DefaultApplyOptions()
	apply.Force, apply.WaitInterval = spec.Force, interval
	for _, operation := range []metav1.ManagedFieldsOperationType{metav1.ManagedFieldsOperationApply, metav1.ManagedFieldsOperationUpdate} {
		for _, taken := range append(overridden, "kubectl") {
			apply.Cleanup.FieldManagers = append(apply.Cleanup.FieldManagers, ssa.FieldManager{Name: taken, OperationType: operation})
		}
	}
	applied, err := manager.ApplyAllStaged(ctx, objects, apply)
	if err != nil {
		return err
	}
	fmt.Println(applied)

	current := applied.ToObjMetadataSet()
	removed := slices.DeleteFunc(previous, func(old *unstructured.Unstructured) bool {
		return current.Contains(object.UnstructuredToObjMetadata(old))
	})
	if spec.Prune && len(removed) > 0 {
		prune := ssa.DefaultDeleteOptions()
		prune.Inclusions = manager.GetOwnerLabels(name, namespace)
		prune.Exclusions = map[string]string{group + "/prune": "disabled"}
		pruned, err := manager.DeleteAll(ctx, removed, prune)
		if err != nil {
			return err
		}
		fmt.Println(pruned)
	}
	if !spec.Wait {
		current = nil
		for _, check := range spec.HealthChecks {
			current = append(current, object.ObjMetadata{Namespace: check.Namespace, Name: check.Name, GroupKind: check.GroupVersionKind().GroupKind()})
		}
	}
	if len(current) == 0 {
		return nil
	}
	return manager.WaitForSet(current, ssa.WaitOptions{Interval: interval, Timeout: spec.Timeout.Duration, FailFast: true})
}
